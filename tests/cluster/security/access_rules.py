"""An application with access rules is never served without them: not through the key `applications`, and not as an ABI 1 module of an
old plug-in. Plans warn when a deployment or a rollback admits more callers."""
import re

from lib import cluster as c
from lib import local, vault
from lib.cases import SharedCluster
from lib.solo import Solo


class AccessRules(SharedCluster):
    @classmethod
    def start(cls):
        cls.solo = Solo(cls.cluster, local.free_port())
        cls.unprotected = vault.build(cls.solo, "unprotected", None)
        cls.protected = vault.build(cls.solo, "protected", "staff")
        cls.shared_object = vault.build_native(cls.solo)
        cls.legacy = vault.build_legacy(cls.solo, "staff")

    def deploy(self, module, status):
        """Waits until an anonymous call gets this status."""
        done = self.solo.ctl("app", "deploy", module, "--yes")
        vault.wait_for_status(self.solo, status)
        return done

    def test_applications_key_explains_a_rebuilt_file(self):
        vault.refused_by_key(c.NODE, self.unprotected, "put the earlier file back or build it with release 0.5.0")

    def test_applications_key_refuses_rules(self):
        for application in (self.protected, self.legacy, self.shared_object):
            vault.refused_by_key(c.NODE, application, "vault has access rules")

    def test_rules_in_abi_1_are_refused(self):
        refused = self.solo.ctl("app", "deploy", self.legacy, "--yes", check=False)
        assert refused.returncode == 1 and "rules in ABI 1" in refused.stdout, refused

    def test_removing_a_rule_warns(self):
        self.deploy(self.protected, 401)
        done = self.deploy(self.unprotected, 200)
        assert re.search(r"! Vault.Open +allow staff -> \(no rule\) +WIDER ACCESS", done.stdout) and "admits callers" in done.stderr, done

    def test_adding_a_rule_does_not_warn(self):
        self.deploy(self.unprotected, 200)
        done = self.deploy(self.protected, 401)
        assert re.search(r"! Vault.Open +allow \(no rule\) -> staff +no longer admits", done.stdout), done
        assert "admits callers" not in done.stderr, done

    def test_rollback_to_wider_access_warns(self):
        self.deploy(self.unprotected, 200)
        unprotected_code = vault.active(self.solo)
        self.deploy(self.protected, 401)
        done = self.solo.ctl("app", "activate", "vault", unprotected_code, "--yes")
        assert "WIDER for 1 method" in done.stdout and "admits callers" in done.stderr, done


if __name__ == "__main__":
    AccessRules.main(root=False)
