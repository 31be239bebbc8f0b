/** Tests VMs and their networks in the sandboxes of the packaged systemd units. */
import { it } from 'vitest';
import { repoRoot } from '../harness/paths';
import type { SystemdHost } from '../harness/systemd-hosts';
import { checkNetworksUnderSystemd, type NetworkHosts } from './networks-under-systemd';
import { INSTALLATION, startHosts, usePackages } from './test-hosts';
import { checkVmsUnderSystemd } from './vms-under-systemd';

const NODES = { suite: 'bookworm', areNodes: true };

const getPackages = usePackages();

it('VMs are isolated, and survive restarts of the units and the hosts', INSTALLATION, async () => {
  const hosts = await startHosts(2, { ...NODES, packages: getPackages() });
  await checkVmsUnderSystemd(hosts as [SystemdHost, SystemdHost]);
});

it('overlay networks carry traffic while the units restart', INSTALLATION, async () => {
  const volumes = [`${repoRoot()}/.quorate/tools/tiny-linux.qcow2:/tiny-linux.qcow2:ro`];
  const hosts = await startHosts(3, { ...NODES, packages: getPackages(), volumes });
  await checkNetworksUnderSystemd(hosts as NetworkHosts);
});
