"""What the runner needs from Linux: processes, users, capabilities and mounts."""
