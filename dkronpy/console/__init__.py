"""What all commands share: parsing arguments, reading files and printing results."""
