# SPDX-License-Identifier: Apache-2.0
"""Ages indices by a policy of OpenSearch's Index State Management (ISM).

    ism = ageing.start(site)
    ism.put_policy("logs", chain(hot=[ROLLOVER], warm=[READ_ONLY, SHRINK], gone=[DELETE], waits={"gone": "30d"}))
    ism.add("logs", index, rollover_alias="logs")
    ism.age(index)      # returns "warm", the state in which it has to wait

A server with the plugin (see opensearch_server.py) does this itself. For any other, StandIn sends the requests that
ISM's steps send, and answers ISM's routes at the site's front. The same cases pass with both."""
import fnmatch
import json
import time
import urllib.parse

from harness import until

ISM = "/_plugins/_ism"
SETTINGS = "index.plugins.index_state_management"
ROLLOVER, READ_ONLY, CLOSE, DELETE = ({name: {}} for name in ("rollover", "read_only", "close", "delete"))
FORCE_MERGE = {"force_merge": {"max_num_segments": 1}}
# Its source needs no replicas, since ISM waits until it is green. The result is INDEX_shrunken.
SHRINK = {"shrink": {"num_new_shards": 1, "force_unsafe": True}}


def chain(waits=None, pattern=None, **states):
    """A policy whose states follow each other. `waits` has the conditions, or the index's age, for entering a state.
    New indices that match `pattern` get the policy by themselves."""
    def transition(name):
        wait = (waits or {}).get(name)
        conditions = {"min_index_age": wait} if isinstance(wait, str) else wait
        return {"state_name": name, **({"conditions": conditions} if conditions else {})}
    names = list(states)
    return {"description": "", "default_state": names[0],
            "ism_template": pattern and [{"index_patterns": [pattern], "priority": 1}],
            "states": [{"name": name, "actions": states[name], "transitions": list(map(transition, names[n + 1:n + 2]))}
                       for n, name in enumerate(names)]}


def start(site):
    """Also puts a front before the server. A case that sets `site.front.before` should end it with `answer`."""
    site.add_front()
    has_plugin = site.server.send("GET", f"{ISM}/explain")[0] == 200
    ism = Plugin(site) if has_plugin else StandIn(site)
    site.front.before = ism.answer
    return ism


class Plugin:
    JOB_SECONDS = 60

    def __init__(self, site):
        self.site, self.call = site, site.call
        self.call("PUT", "/_cluster/settings", {"persistent": {
            "plugins.index_state_management.job_interval": self.JOB_SECONDS // 60,
            "plugins.index_state_management.jitter": 0}})

    def answer(self, request):
        return None

    def request(self, method, path):
        return self.call(method, path)

    def put_policy(self, name, policy):
        self.call("PUT", f"{ISM}/policies/{name}", {"policy": policy})
        self.site.stack.callback(self.site.server.send, "DELETE", f"{ISM}/policies/{name}")

    def add(self, name, index, rollover_alias=None):
        if rollover_alias:
            self.site.configure({f"{SETTINGS}.rollover_alias": rollover_alias}, index)
        answer = self.call("POST", f"{ISM}/add/{index}", {"policy_id": name})
        assert not answer["failures"], answer
        until(lambda: self.explain(index).get("policy_id"))

    def explain(self, index):
        self.call("POST", "/.opendistro-ism-config/_refresh")
        if self.site.exists(index):
            return self.call("GET", f"{ISM}/explain/{index}")[index]
        return None

    def policy_of(self, index):
        """ISM attaches a template's policy shortly after the creation, and shows nothing if it decides not to."""
        deadline = time.monotonic() + 3
        until(lambda: self.explain(index).get("policy_id") or time.monotonic() > deadline)
        return self.explain(index).get("policy_id")

    def run_step(self, index):
        """Moves the job's schedule so that it runs now. Returns the index's explanation afterwards."""
        def progress(job):
            return job and [job.get(key) for key in ("state", "action", "step", "transition_to", "policy_completed")]
        before = self.explain(index)
        start_ms = int((time.time() - self.JOB_SECONDS + 0.5) * 1000)
        self.call("POST", f"/.opendistro-ism-config/_update/{before['index_uuid']}?retry_on_conflict=3",
                  {"doc": {"managed_index": {"schedule": {"interval": {"start_time": start_ms}}}}})
        deadline = time.monotonic() + 3  # a step that repeats changes nothing

        def has_run():
            job = self.explain(index)
            is_running = job and job.get("step", {}).get("step_status") == "starting"
            return not is_running and (progress(job) != progress(before) or time.monotonic() > deadline)
        until(has_run)
        return self.explain(index)

    def age(self, index):
        """Runs the policy until it waits or ends. Returns the state's name, or None if the index is deleted."""
        assert self.policy_of(index), f"{index} is not managed"
        for _ in range(100):
            job = self.run_step(index)
            if job is None:
                return None
            step = job.get("step", {})
            assert step.get("step_status") != "failed", job
            is_waiting = (step.get("name"), step.get("step_status")) == ("attempt_transition_step", "condition_not_met")
            if is_waiting or job.get("policy_completed"):
                return job["state"]["name"]
        raise AssertionError(job)


class StandIn:
    """Of the conditions it knows min_doc_count, and takes every age for not yet reached."""

    def __init__(self, site):
        self.site, self.call = site, site.call
        self.policies, self.created_ms, self.rollover_aliases = {}, {}, {}
        self.jobs = {}  # by the index's UUID; None after a removal
        self.removed = set()  # names

    def put_policy(self, name, policy):
        self.policies[name] = {"policy_id": name, **policy}
        self.created_ms[name] = time.time() * 1000

    def settings(self, expression):
        answer = self.call("GET", f"/{expression}/_settings?flat_settings=true&expand_wildcards=all")
        return {index: value["settings"] for index, value in answer.items()}

    def add(self, name, index, rollover_alias=None):
        self.rollover_aliases[index] = rollover_alias
        self.jobs[self.settings(index)[index]["index.uuid"]] = {"policy_id": name}

    def job(self, index, settings):
        """Attaches the policy of a template that is older than the index."""
        for name, policy in self.policies.items():
            patterns = [pattern for template in policy["ism_template"] or () for pattern in template["index_patterns"]]
            is_new = int(settings["index.creation_date"]) > self.created_ms[name]
            if is_new and any(fnmatch.fnmatch(index, pattern) for pattern in patterns):
                self.jobs.setdefault(settings["index.uuid"], {"policy_id": name})
        return self.jobs.get(settings["index.uuid"])

    def policy_of(self, index):
        return (self.job(index, self.settings(index)[index]) or {}).get("policy_id")

    def explain(self, index, settings):
        job = self.job(index, settings)
        if job is None:
            return {f"{SETTINGS}.policy_id": None, "enabled": None}
        return {f"{SETTINGS}.policy_id": job["policy_id"], "index": index, "index_uuid": settings["index.uuid"], **job,
                "enabled": True, "policy": self.policies[job["policy_id"]]}

    def request(self, method, path):
        route, _, expression = urllib.parse.unquote(path.partition("?")[0]).removeprefix(f"{ISM}/").partition("/")
        if (method, route) == ("GET", "policies"):
            return {"policies": [{"_id": name, "policy": policy} for name, policy in self.policies.items()],
                    "total_policies": len(self.policies)}
        indices = self.settings(expression)
        if (method, route) == ("POST", "remove"):
            self.jobs |= {settings["index.uuid"]: None for settings in indices.values()}
            self.removed |= set(indices)
            return {"updated_indices": len(indices), "failures": False, "failed_indices": []}
        assert (method, route) == ("GET", "explain"), path
        answer = {index: self.explain(index, settings) for index, settings in indices.items()}
        return answer | {"total_managed_indices": sum("policy" in value for value in answer.values())}

    def answer(self, request):
        if request.path.startswith(ISM):
            return 200, self.request(request.command, request.path)
        return self.keep_own_settings(request)

    def keep_own_settings(self, request):
        """The server does not know ISM's settings. Both auto_manage settings together keep a template away."""
        index = request.path[1:].partition("?")[0]
        if request.command == "PUT" and b"auto_manage" in request.body:
            definition = json.loads(request.body)
            flags = [definition["settings"].pop(f"index.{prefix}.index_state_management.auto_manage", "true")
                     for prefix in ("plugins", "opendistro")]
            answer = request.forward(definition)
            if answer[0] == 200 and flags == ["false", "false"]:
                self.jobs[self.settings(index)[index]["index.uuid"]] = None
            return answer
        if request.command == "GET" and index in self.removed and self.site.exists(index):
            answer = json.loads(request.forward()[1])
            answer[index]["settings"][f"{SETTINGS}.auto_manage"] = "false"
            return 200, answer
        return None

    def rollover(self, index, _):
        definition = self.call("GET", f"/{index}")[index]
        target = definition.get("data_stream") or self.rollover_aliases[index]
        self.call("POST", f"/{target}/_rollover")

    def read_only(self, index, _):
        self.site.configure({"index.blocks.write": True}, index)

    def force_merge(self, index, options):
        self.read_only(index, {})
        self.call("POST", f"/{index}/_forcemerge?max_num_segments={options['max_num_segments']}")

    def shrink(self, index, options):
        routing, target = "index.routing.allocation.require._name", f"{index}_shrunken"
        before = self.settings(index)[index]
        node = self.call("GET", f"/_cat/shards/{index}?format=json")[0]["node"]
        self.site.configure({"index.blocks.write": True, routing: node}, index)
        self.call("POST", f"/{index}/_shrink/{target}", {
            "settings": {routing: node, "index.number_of_shards": options["num_new_shards"]},
            "aliases": {name: value for alias in options.get("aliases", ()) for name, value in alias.items()}})
        self.call("GET", f"/_cluster/health/{target}?wait_for_active_shards={options['num_new_shards']}")
        self.site.configure({routing: None}, target)
        self.site.configure({key: before.get(key) for key in (routing, "index.blocks.write")}, index)
        aliases = self.call("GET", f"/{index}/_alias")[index]["aliases"]
        if options.get("switch_aliases") and aliases:
            self.call("POST", "/_aliases", {"actions": [
                action for name, value in aliases.items()
                for action in ({"remove": {"index": index, "alias": name}},
                               {"add": {"index": target, "alias": name, **value}})]})

    def close(self, index, _):
        self.call("POST", f"/{index}/_close")

    def delete(self, index, _):
        self.call("DELETE", f"/{index}")

    def is_met(self, index, conditions):
        if "min_doc_count" in conditions:
            return self.call("GET", f"/{index}/_count")["count"] >= conditions["min_doc_count"]
        return not conditions

    def age(self, index):
        job = self.job(index, self.settings(index)[index])
        assert job, f"{index} is not managed"
        policy = self.policies[job["policy_id"]]
        states = {state["name"]: state for state in policy["states"]}
        entering = None if "state" in job else policy["default_state"]
        while True:
            if entering:
                job["state"] = {"name": entering}
                for action in states[entering]["actions"]:
                    (name, options), = action.items()
                    getattr(self, name)(index, options)
                    job |= {"rolled_over": True} if name == "rollover" else {}
            if not self.site.exists(index):
                return None
            entering = next((one["state_name"] for one in states[job["state"]["name"]]["transitions"]
                             if self.is_met(index, one.get("conditions", {}))), None)
            if entering is None:
                return job["state"]["name"]
