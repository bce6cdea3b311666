"""The agent's part in running jobs: takes orders from the leader, gives them to the runner, and sends back results."""
