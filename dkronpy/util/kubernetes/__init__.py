"""Access to Kubernetes, shared by the `kubernetes` executor, the discovery of nodes, and the migration of CronJobs."""
