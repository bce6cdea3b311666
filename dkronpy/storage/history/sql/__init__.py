"""Code that the SQL databases share: dialects, tables and paged queries."""
