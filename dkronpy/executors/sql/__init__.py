"""The `sql` executor runs a job as a statement on PostgreSQL, MySQL, MariaDB or SQLite."""
