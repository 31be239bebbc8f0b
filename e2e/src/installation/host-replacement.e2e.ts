/** Replaces a dead replica with a blank host that has another address and another NIC name, with one command. */
import { StartHostReplacementOutputSchema } from '@quorate/core/api/host-replacements';
import { expect, it } from 'vitest';
import { INSTALL, type SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { waitForVoters } from './install-steps';
import { INSTALLATION, startHosts, step, usePackages } from './test-hosts';

const WAIT = { timeoutMs: 300_000 };
const getPackages = usePackages();

const retry = (host: SystemdHost, command: string): Promise<string> =>
  waitFor(async () => (await host.runOrThrow(command)).trim() || 'done', {
    ...WAIT,
    everyMs: 2_000,
    description: command,
  });
const addNic = (name: string): string => `ip link add ${name} type veth peer name vethdead && ip link set vethdead up`;

it('a blank host takes over the name, the vote and the network of a dead host', INSTALLATION, async () => {
  const hosts = await startHosts(4, { suite: 'bookworm', areNodes: true, hasNetworkd: true, packages: getPackages() });
  const [first, second, old, blank] = hosts as readonly [SystemdHost, SystemdHost, SystemdHost, SystemdHost];
  const quorate = (command: string) => first.runOrThrow(`quorate ${command}`, WAIT);

  await step('create a cluster, and configure the network of one host', async () => {
    // systemd-networkd manages no interface yet, so this unit would delay every start by its timeout.
    for (const host of hosts) await host.runOrThrow('systemctl mask --now systemd-networkd-wait-online');
    await Promise.all([first, second, old].map((host) => host.runOrThrow(INSTALL, WAIT)));
    await first.runOrThrow('systemctl start quorated', WAIT);
    for (const host of [second, old]) {
      const { invitation } = JSON.parse(await quorate('host add --json'));
      await host.runOrThrow(`quorated join --name ${host.name} --invite ${invitation}`, WAIT);
    }
    await waitForVoters(first, 3);
    await old.runOrThrow(addNic('eth1'));
    await quorate(`host network create ${old.name} br0 --type bridge --ports eth0 --yes`);
    return quorate(`host network create ${old.name} br1 --type bridge --ports eth1 --addresses 10.7.0.12/24 --yes`);
  });
  await step('run the command of the replacement on a blank host', async () => {
    await old.powerCut();
    await retry(first, `quorate host replace ${old.name} --dry-run`);
    const started = StartHostReplacementOutputSchema.parse(
      JSON.parse(await quorate(`host replace ${old.name} --yes --json`)),
    );
    await blank.runOrThrow(addNic('lan7'));
    await blank.runOrThrow(started.installCommand?.replace(/^sudo /, '') ?? 'false', WAIT);
    return retry(first, "quorate task show host.replace | grep 'has joined'");
  });
  await step('take over the network after the NICs are mapped', async () => {
    const finish = `host replace --finish ${old.name}`;
    expect((await first.run(`quorate ${finish}`)).stderr).toContain('--nics eth0=eth0,eth1=lan7');
    const output = await quorate(`${finish} --nics eth0=eth0,eth1=lan7`);
    expect(await blank.runOrThrow('ip -brief address show br0')).toContain(`${old.address}/24`);
    expect(await blank.runOrThrow('ip link show lan7')).toContain('master br1');
    await waitForVoters(first, 3);
    return output.trim();
  });
  await step('refuse the old host', async () => {
    await blank.powerCut();
    await old.boot();
    return retry(old, "journalctl -u quorated --output cat | grep -o -m 1 'has replaced .* with another host'");
  });
});
