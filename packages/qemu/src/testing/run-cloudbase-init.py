"""Runs the plugins of Cloudbase-Init on each seed image in turn, with a recorder in place of Windows.

Prints the state of the guest after each boot as JSON. Arguments: the paths of the images.
"""
import json
import logging
import os
import sys
import tempfile

from cloudbaseinit import conf, init
from cloudbaseinit.metadata.services import nocloudservice
from cloudbaseinit.osutils import base, factory
from cloudbaseinit.plugins.common.base import PLUGIN_STAGE_MAIN
from cloudbaseinit.utils.windows import vfat

# The other default plugins call Windows directly.
PLUGINS = ("sethostname", "createuser", "networkconfig", "sshpublickeys", "userdata", "setuserpassword")
registry, users = {}, {}
guest = {"users": users, "hostname": None, "addresses": [], "scripts": []}


class Windows:
    def __getattr__(self, name):
        return lambda *args, **kwargs: None

    def execute_process(self, args, shell=True, **kwargs):
        if shell:
            return self.execute_powershell_script(args[0])
        return base.BaseOSUtils().execute_process([os.path.basename(args[0]).removesuffix(".exe"), *args[1:]], False)

    def execute_powershell_script(self, path, *args, **kwargs):
        with open(path, encoding="utf-8") as script:
            guest["scripts"].append(script.read())
        return b"", b"", 0

    def get_config_value(self, name, section=None):
        return registry.get((section, name))

    def set_config_value(self, name, value, section=None):
        registry[section, name] = value

    def get_maximum_password_length(self):
        return 256

    def generate_random_password(self, length):
        return "random"

    def user_exists(self, name):
        return name.lower() in users

    def create_user(self, name, password, *args):
        users[name.lower()] = {"password": password, "groups": []}

    def set_user_password(self, name, password, *args):
        users[name.lower()]["password"] = password

    def add_user_to_local_group(self, name, group):
        users[name.lower()]["groups"] = sorted({*users[name.lower()]["groups"], group})

    def get_user_home(self, name):
        return os.path.join(root, name.lower())

    def set_host_name(self, name):
        guest["hostname"] = name

    def set_static_network_config(self, name, address, prefix, gateway, dns):
        guest["addresses"].append([name, f"{address}/{prefix}", gateway, dns])


logging.basicConfig()
logging.disable(logging.WARNING)
windows = Windows()
factory.get_os_utils = lambda: windows
conf.CONF.set_override("mtools_path", "mtools")
conf.CONF.set_override("plugins", [name for name in conf.CONF.plugins if name.split(".")[-2] in PLUGINS])
boots = []
with tempfile.TemporaryDirectory() as root:
    for image in sys.argv[1:]:
        service = nocloudservice.NoCloudConfigDriveService()
        service._metadata_path = tempfile.mkdtemp(dir=root)
        assert vfat.is_vfat_drive(windows, image, "cidata"), "the seed was not recognized"
        vfat.copy_from_vfat_drive(windows, image, service._metadata_path)
        guest.update(addresses=[], scripts=[])
        manager = init.InitManager()
        guest["succeeded"], _ = manager._handle_plugins_stage(windows, service, service.get_instance_id(), PLUGIN_STAGE_MAIN)
        for name, user in users.items():
            path = os.path.join(root, name, ".ssh", "authorized_keys")
            if os.path.exists(path):
                with open(path, encoding="ascii") as keys:
                    user["keys"] = keys.read().splitlines()
        boots.append(json.loads(json.dumps(guest)))
print(json.dumps(boots))
