/** Steps and helpers of the installation tests, which run shell commands on hosts with a real systemd. */
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import type { SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';

/** The default timeout for a command or a wait. */
export const WAIT_MS = 120_000;

/** The three hosts of the test cluster. The first host creates the cluster. */
export type Hosts = readonly [SystemdHost, SystemdHost, SystemdHost];

/**
 * Tests virtual IP failover under the real systemd unit. The unit's sandbox must allow the daemon to assign the
 * address, and the unit must release the address after the daemon is killed.
 */
export const testVirtualIpFailover = async (hosts: Hosts): Promise<string> => {
  const address = hosts[0].address.replace(/\d+$/, '100');
  for (const host of hosts) {
    const device = (await host.runOrThrow(`ip -oneline address show to ${host.address} | cut -d ' ' -f 2`)).trim();
    await host.runOrThrow(
      `printf '\\nvirtual_ip: { address: ${address}, interface: ${device} }\\n' >> /etc/quorate/quorate.yaml && systemctl restart quorated`,
    );
    await waitForVoters(host, 3);
  }
  const waitForHolder = (candidates: readonly SystemdHost[]) => {
    const poll = async () =>
      candidates[
        (await Promise.all(candidates.map((host) => host.runOrThrow(`ip address show to ${address}`)))).findIndex(
          (text) => text.trim() !== '',
        )
      ];
    return waitFor(poll, { timeoutMs: WAIT_MS, everyMs: 50, description: `a host to hold the virtual IP ${address}` });
  };
  const before = await waitForHolder(hosts);
  await before.runOrThrow('systemctl kill --signal KILL quorated');
  const startedAtMs = performance.now();
  const next = await waitForHolder(hosts.filter((host) => host !== before));
  const durationMs = performance.now() - startedAtMs;
  await waitForVoters(before, 3);
  const message = await before.runOrThrow('journalctl --unit quorated --output cat | grep "released the virtual IP"');
  await before.runOrThrow(
    `curl -fsS --cacert /var/lib/quorate/ca/cluster-ca.crt https://${address}:8080/v1/health/active`,
  );
  return `${next.name} holds the virtual IP after ${(durationMs / 1_000).toFixed(1)} s; ${firstLine(message)}`;
};

export const firstLine = (text: string): string => text.split('\n')[0] ?? '';

/** The join command that the dashboard and the CLI offer for a host without Quorate. */
const createInstallCommand = async (from: SystemdHost): Promise<string> => {
  const joinToken = CreateJoinTokenOutputSchema.parse(JSON.parse(await from.runOrThrow('quorate host add --json')));
  if (joinToken.installCommand === null) throw new Error('the join token has no install command');
  return joinToken.installCommand.replace(/^sudo /, '');
};

/** Creates a join token on `from` and runs its install command on `to`. */
export const runInstallCommand = async (from: SystemdHost, to: SystemdHost): Promise<void> => {
  await to.runOrThrow(await createInstallCommand(from), { timeoutMs: WAIT_MS });
};

/** Gives the new host an etcd that never catches up, and removes the learner while the pasted command is waiting. */
export const testJoinRollback = async (from: SystemdHost, to: SystemdHost): Promise<string> => {
  await to.write(
    '/root/stalled-etcd',
    '#!/bin/sh\n[ "$1" = --version ] && exec /usr/lib/quorate-runtime/bin/etcd --version\nexec sleep 600\n',
  );
  await to.runOrThrow('install /root/stalled-etcd /usr/local/bin/');
  const command = (await createInstallCommand(from)).replace(/'$/, " --set etcd.binary=/usr/local/bin/stalled-etcd'");
  const installation = to.run(command, { timeoutMs: 2 * WAIT_MS });
  const hasStarted = async () =>
    (await to.run('journalctl --unit quorated | grep -q "etcd started as a learner"')).code === 0;
  await waitFor(hasStarted, { timeoutMs: WAIT_MS, everyMs: 500, description: 'the learner to start' });
  // The member list is the result of the replica's last poll, which can be two seconds old.
  const isListed = async () => (await from.run('quorate cluster member list')).stdout.includes(to.name);
  await waitFor(isListed, { timeoutMs: WAIT_MS, everyMs: 200, description: 'the learner to be listed' });
  await from.runOrThrow(`quorate cluster member remove ${to.name} --yes`);
  const { code, stdout, stderr } = await installation;
  if (code === 0 || !stderr.includes('JOIN_ROLLED_BACK') || !stdout.includes('etcd started as a learner'))
    throw new Error(`the install command exited with status ${code}: ${stdout}${stderr}`);
  // The host must not go on to create a cluster of its own, now or at the next boot.
  await to.runOrThrow('! systemctl is-active quorated && ! systemctl is-enabled quorated');
  return `exit status ${code}, ${firstLine(stderr)}`;
};

/** Waits until the host reports that all `count` voters are reachable. */
export const waitForVoters = (host: SystemdHost, count: number) =>
  waitFor(async () => (await host.run('quorate cluster status')).stdout.includes(`${count} of ${count} voters`), {
    timeoutMs: WAIT_MS,
    everyMs: 200,
    description: `the cluster to have ${count} voters`,
  });

export const listMembers = async (host: SystemdHost): Promise<unknown> =>
  JSON.parse(await host.runOrThrow('quorate cluster member list --json')).members;
