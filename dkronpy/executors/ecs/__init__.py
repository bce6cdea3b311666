"""The executor `ecs`: runs a task in Amazon ECS."""
