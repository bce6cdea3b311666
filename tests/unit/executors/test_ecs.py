"""The `ecs` executor: its options, the request that starts a task, and what a task's end means."""

import re

import pytest
from botocore.exceptions import ClientError, NoCredentialsError

from dkronpy.core.model.auth.role_limits import find_refusals
from dkronpy.core.model.auth.roles import Access, Role, RoleLevel
from dkronpy.core.model.job import parse_job
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.options import executors
from dkronpy.executors import Context, Failed, found
from dkronpy.executors.ecs.aws import AwsError
from dkronpy.executors.ecs.options import EcsOptions
from dkronpy.executors.ecs.task import build_run_request, get_task_result
from tests.support.mentions import Mentions

found.installed()
NAMED = {"taskdefName": "report"}
MAIN = {"name": "main", "environment": [{"name": name, "value": "own"} for name in "ABC"], "secrets": [{"name": "S"}]}
DEFINITION = {
    "taskDefinitionArn": "arn",
    "containerDefinitions": [MAIN, {"name": "proxy", "essential": True}, {"name": "init", "essential": False}],
}


def request(context=None, **config):
    job = parse_job({"name": "a", "schedule": "@daily", "executor": "ecs", "executor_config": NAMED | config})
    options, _ = found.read("ecs", found.find("ecs"), job.executor_config)
    return build_run_request(options, context or Context("a", "1", "n", {}), DEFINITION)


@pytest.mark.parametrize(
    ("config", "field", "message"),
    [
        ({}, "taskdefName", "is empty"),
        (NAMED | {"taskdefBody": "{}"}, "taskdefBody", "can't be combined"),
        ({"taskdefBody": "report"}, "taskdefBody", "must be an object"),
        ({"taskdefBody": '{"family": '}, "taskdefBody", "line"),
        ({"taskdefBody": "{}"}, "taskdefBody", "family: is missing"),
        ({"taskdefBody": "{family: a}"}, "taskdefBody", "containerDefinitions: is missing"),
        ({"taskdefBody": "{family: a, containerDefinitions: [b]}"}, "taskdefBody", "a list of objects"),
        (NAMED | {"securityGroup": "sg-1"}, "subnet", "is empty"),
        (NAMED | {"maxAttempts": "-1"}, "maxAttempts", "negative"),
        (NAMED | {"propagateTags": "SERVICE"}, "propagateTags", "write NONE or TASK_DEFINITION"),
    ],
)
def test_invalid_options(config, field, message):
    ((where, what),) = executors.check_executor_config("ecs", config)
    assert where == f"executor_config.{field}"
    assert message in what


def test_the_options_of_all_executors_keep_their_names():
    assert {"kill_grace", "kill_on_shutdown"} < set(EcsOptions.__struct_encode_fields__)


def test_the_least_request():
    overrides = {"containerOverrides": [{"name": "main", "environment": []}]}
    assert request() == {"cluster": "default", "taskDefinition": "arn", "overrides": overrides}


def test_options_as_dkron_writes_them():
    assert request(
        cluster="c",
        service="proxy",
        overrides="sh,-c,echo it's here",
        fargate="yes",
        subnet="subnet-1,subnet-2",
        securityGroup="sg-1",
        propagateTags="TASK_DEFINITION",
        enableExecuteCommand="true",
    ) == {
        "cluster": "c",
        "taskDefinition": "arn",
        "overrides": {
            "containerOverrides": [{"name": "proxy", "environment": [], "command": ["sh", "-c", "echo it's here"]}]
        },
        "launchType": "FARGATE",
        "networkConfiguration": {
            "awsvpcConfiguration": {
                "subnets": ["subnet-1", "subnet-2"],
                "securityGroups": ["sg-1"],
                "assignPublicIp": "ENABLED",
            }
        },
        "propagateTags": "TASK_DEFINITION",
        "enableExecuteCommand": True,
    }


@pytest.mark.parametrize("config", [{}, {"fargate": True, "assignPublicIp": False}])
def test_no_public_address(config):
    network = request(subnet=["s"], **config)["networkConfiguration"]
    assert network == {"awsvpcConfiguration": {"subnets": ["s"], "assignPublicIp": "DISABLED"}}


def test_the_containers_variables_only_yield_to_the_job_and_the_trigger():
    env = {"A": "cluster", "S": "cluster", "B": "job", "C": "trigger", "D": "cluster"}
    (sent,) = request(Context("a", "1", "n", env, {"C": "trigger"}), env="B=job")["overrides"]["containerOverrides"]
    assert {each["name"]: each["value"] for each in sent["environment"]} == {"B": "job", "C": "trigger", "D": "cluster"}


@pytest.mark.parametrize("config", [{"service": "web"}, {"overrides": "date"}])
def test_an_unclear_container(config):
    with pytest.raises(Failed, match=r"^service: .*: write main or proxy or init$"):
        request(**config)


@pytest.mark.parametrize(
    ("codes", "service", "exit_code"),
    [
        ((0, 0, 0), "", 0),
        ((0, 143, 1), "", 0),
        ((137, 0, 0), "proxy", 0),
        ((137, 0, 0), "main", 137),
        ((0, 0, 5), "init", 5),
        ((0, 2, 0), "main", 2),
        ((143, 2, 0), "", 2),
        ((137, 143, 0), "main", 137),
    ],
)
def test_which_container_decides(codes, service, exit_code):
    containers = [{"name": name, "exitCode": code} for name, code in zip(("main", "proxy", "init"), codes, strict=True)]
    task = {"stopCode": "EssentialContainerExited", "containers": containers}
    assert get_task_result(task, DEFINITION, service) == (exit_code, "")


@pytest.mark.parametrize(
    ("why", "main", "end"),
    [
        ("EssentialContainerExited", {"exitCode": 137, "reason": "OutOfMemory"}, (137, "container main: OutOfMemory")),
        ("EssentialContainerExited", {}, (1, ": so")),
        ("SpotInterruption", {"exitCode": 0}, (1, ": so")),
        ("UserInitiated", {"exitCode": 143}, (143, ": so")),
        ("TaskFailedToStart", {"reason": "no image"}, (1, ": so; container main: no image")),
    ],
)
def test_what_the_exit_code_does_not_say(why, main, end):
    containers = [{"name": "main", **main}, {"name": "proxy", "exitCode": 0}]
    code, explanation = get_task_result(
        {"stopCode": why, "stoppedReason": "so", "containers": containers}, DEFINITION, ""
    )
    assert code == end[0]
    assert explanation.endswith(end[1])
    assert explanation.count(":") == end[1].count(":")  # no further reason


@pytest.mark.parametrize("code", [137, 143])
@pytest.mark.parametrize(
    "others", [[], [{"name": "router", "firelensConfiguration": {}}], [{"name": "setup", "essential": False}]]
)
def test_a_sidecar_does_not_hide_that_the_job_was_killed(code, others):
    definition = {"containerDefinitions": [*others, {"name": "main"}, {"name": "proxy"}]}

    def result(own, of_others):
        containers = [{"name": each["name"], "exitCode": of_others} for each in (*others, {"name": "proxy"})]
        return get_task_result({"containers": [*containers, {"name": "main", "exitCode": own}]}, definition, "")

    assert result(code, 0) == (code, Mentions("main … killed … service"))
    assert result(code, code)[0] == code
    assert result(0, code) == (0, "")


def test_a_task_that_lacks_the_jobs_container_has_failed():
    assert get_task_result({"containers": [{"name": "proxy", "exitCode": 0}]}, DEFINITION, "")[0] == 1


def test_a_task_without_containers_has_failed():
    code, explanation = get_task_result({}, DEFINITION, "")
    assert code == 1
    assert "no reason" in explanation


def test_a_node_without_credentials():
    error = AwsError("ecs:RunTask", NoCredentialsError())
    assert re.match(r"ecs:RunTask: .*no credentials.*role", str(error))
    assert not error.is_transient


def test_wrong_credentials_are_called_so():
    answer = {"Error": {"Code": "UnrecognizedClientException", "Message": "The token is invalid."}}
    error = AwsError("ecs:RunTask", ClientError(answer, "RunTask"))
    assert re.match(r"ecs:RunTask: The token is invalid: .*renew", str(error))


def test_limits_only_allow_it_by_name():
    job = parse_job({"name": "a", "schedule": "@daily", "executor": "ecs", "executor_config": NAMED})
    for allowed, refused in ((("*",), ["executor"]), (("ecs",), [])):
        access = Access((Role("team", RoleLevel.EDITOR, users=("team",), executors=allowed),))
        assert [field for field, _ in find_refusals(access, None, job)] == refused
    assert NodeLimits(users=("team",)).executor_refusal("ecs").endswith("allow-executors must name ecs")
    assert not NodeLimits(users=("team",), executors=("ecs",)).executor_refusal("ecs")
