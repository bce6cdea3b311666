"""Turns notifications about jobs and the cluster into messages, and delivers them by mail, chat or pager."""
