"""SWIM with Lifeguard, as in memberlist: detects failed nodes. Pure: a Context provides time, randomness and network.

SWIM: Das, Gupta, Motivala, "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol",
DSN 2002. Lifeguard: Dadgar, Phillips, Currey, "Lifeguard: Local Health Awareness for More Accurate Failure Detection",
DSN-W 2018.
"""
