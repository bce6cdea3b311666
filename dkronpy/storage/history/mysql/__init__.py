"""The run history in MySQL or MariaDB."""
