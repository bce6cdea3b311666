"""Detects failed nodes with SWIM and its Lifeguard extensions, as memberlist does. The package does no I/O itself.

SWIM: Das, Gupta, Motivala, "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol",
DSN 2002. Lifeguard: Dadgar, Phillips, Currey, "Lifeguard: Local Health Awareness for More Accurate Failure Detection",
DSN-W 2018.
"""
