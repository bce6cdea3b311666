"""Connects the forecasts to a server."""
