"""Runs cloud-init's own parsers on the documents in a JSON file, and prints one result for each document.

Usage: run-cloud-init-parser.py yaml|user-data|network|keys FILE
The file has a list of documents in Base64. Nothing is configured, and nothing is downloaded.
"""
import base64
import datetime
import json
import logging
import math
import pathlib
import sys

import cloudinit
from cloudinit import helpers, user_data, util
from cloudinit.net import extract_physdevs, netplan, network_state

logging.disable(logging.CRITICAL)


def normalize(value):
    """Converts a value like `normalize` in differential.drill.test.ts."""
    if isinstance(value, dict):
        if not all(isinstance(key, str) for key in value):
            raise NotImplementedError
        return {key: normalize(item) for key, item in value.items()}
    if isinstance(value, list):
        return [normalize(item) for item in value]
    if isinstance(value, bytes):
        return "bytes " + value.hex()
    if isinstance(value, datetime.date):
        return "date"
    if isinstance(value, float) and not math.isfinite(value):
        return None
    if isinstance(value, (set, tuple)):
        raise NotImplementedError
    return value


def read_yaml(data):
    # The default stands for both an error and an empty document, and only an error is logged.
    warnings = []
    util.LOG.warning = warnings.append
    value = util.load_yaml(data, allowed=(object,))
    if warnings:
        return {"isValid": False}
    try:
        return {"isValid": True, "value": normalize(value)}
    except (NotImplementedError, RecursionError):
        return {"isValid": True}


def read_user_data(data):
    """Returns the cloud-config documents that cloud-init would merge."""
    message = user_data.UserDataProcessor(helpers.Paths({})).process(data)
    parts = [part for part in message.walk() if part.get_content_type() == "text/cloud-config"]
    configs = [util.load_yaml(util.fully_decoded_payload(part)) for part in parts]
    return {"isValid": True, "value": [normalize(config) for config in configs if config]}


def read_network(data):
    """Accepts what a guest with Netplan accepts, because other guests accept less."""
    if not read_yaml(data)["isValid"]:
        return {"isValid": False}
    config = util.load_yaml(data, default={}, allowed=(object,))
    config = config.get("network", config)
    if config and config.get("config") != "disabled":
        extract_physdevs(config)
        network_state.parse_net_config_data(config, renderer=netplan.Renderer())
    return {"isValid": True}


def read_keys(_):
    schema = pathlib.Path(cloudinit.__file__).parent / "config/schemas/schema-cloud-config-v1.json"
    return {"isValid": True, "value": list(json.loads(schema.read_text())["properties"])}


def run(read, document):
    try:
        return read(base64.b64decode(document))
    except Exception:
        return {"isValid": False}


reader = {"yaml": read_yaml, "user-data": read_user_data, "network": read_network, "keys": read_keys}[sys.argv[1]]
json.dump([run(reader, document) for document in json.loads(pathlib.Path(sys.argv[2]).read_text())], sys.stdout)
