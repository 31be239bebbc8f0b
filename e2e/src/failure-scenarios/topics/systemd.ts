/**
 * Failure scenarios for boots, power failures and the systemd unit. They run on hosts with a real systemd that are
 * installed as the installation guide describes.
 */
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { checkSystemdHostsSupport, createSystemdHosts, INSTALL, type SystemdHost } from '../../harness/systemd-hosts';
import { waitFor } from '../../harness/wait-for';
import type { RunnableTopic, Scenario } from '../scenario';

type Hosts = readonly [SystemdHost, SystemdHost, SystemdHost];

const WAIT_MS = 90_000;

const status = async (host: SystemdHost): Promise<string> => (await host.run('quorate cluster status')).stdout;
const waitUntilHealthy = (hosts: Hosts) =>
  waitFor(async () => (await Promise.all(hosts.map(status))).every((text) => text.includes('3 of 3')), {
    timeoutMs: WAIT_MS,
    everyMs: 1_000,
    description: 'every host to report three voters',
  });

const scenarios: readonly Scenario<Hosts>[] = [
  {
    name: 'start-then-ask',
    fault: 'A script starts the systemd service and immediately queries the cluster status.',
    expected: '`systemctl start` returns only when the daemon can respond to requests.',
    manualAction: null,
    execute: async ([first]) => {
      await first.runOrThrow('systemctl stop quorated');
      const output = await first.runOrThrow('systemctl start quorated && quorate cluster status', {
        timeoutMs: WAIT_MS,
      });
      return `systemctl start, then: ${output.split('\n')[0] ?? ''}; ${(await first.runOrThrow('systemctl show quorated --property=StatusText')).trim()}`;
    },
  },
  {
    name: 'power-cut',
    fault: 'All three hosts lose power at the same time and then boot together.',
    expected: 'The cluster resumes automatically with all acknowledged writes.',
    manualAction: null,
    execute: async (hosts) => {
      const [first] = hosts;
      const joinToken = await first.runOrThrow('quorate host add --name before-the-cut --json');
      await Promise.all(hosts.map((host) => host.powerCut()));
      await Promise.all(hosts.map((host) => host.boot()));
      await waitUntilHealthy(hosts);
      const listed = await first.runOrThrow('quorate cluster join-token list');
      if (!listed.includes('before-the-cut'))
        throw new Error(`an acknowledged join token was lost: ${joinToken}\n${listed}`);
      return 'All three voters resumed. A join token that was created just before the power failure still exists.';
    },
  },
  {
    name: 'network-late',
    fault: 'A host boots 8 seconds before its network interface gets an IP address.',
    expected: 'The replica waits for the address and then resumes as a voter.',
    manualAction: null,
    execute: async (hosts) => {
      const late = hosts[2];
      await late.powerCut();
      await late.boot({ cable: false });
      await waitFor(async () => (await late.run('systemctl is-active quorated')).stdout.trim() !== 'failed', {
        timeoutMs: 10_000,
        description: 'the unit to start',
      });
      await late.run('sleep 8');
      await late.plugIn();
      await waitUntilHealthy(hosts);
      const members = await hosts[0].runOrThrow('quorate cluster member list');
      if (members.includes('127.0.0.1')) throw new Error(`the replica advertised a loopback address:\n${members}`);
      return 'The replica resumed as a voter with the address that was assigned late.';
    },
  },
  {
    name: 'backup-dir-unusable',
    fault: 'Backups are configured with a directory that is not writable, and the replicas restart one at a time.',
    expected: 'Every replica starts normally, and a health check reports the failing backups.',
    manualAction: null,
    execute: async (hosts) => {
      for (const host of hosts) {
        await host.runOrThrow(
          `grep -q backup /etc/quorate/quorate.yaml || printf 'workers:\\n  backup:\\n    enabled: true\\n    dir: /proc/quorate-backups\\n' >> /etc/quorate/quorate.yaml`,
        );
        await host.runOrThrow('systemctl restart quorated', { timeoutMs: WAIT_MS });
      }
      await waitUntilHealthy(hosts);
      await waitFor(async () => (await status(hosts[0])).includes('BACKUP_FAILING'), {
        timeoutMs: WAIT_MS,
        everyMs: 1_000,
        description: 'the health check BACKUP_FAILING',
      });
      return 'All three voters started, and the health check BACKUP_FAILING was reported.';
    },
  },
  {
    name: 'errors-in-the-journal',
    fault: 'An operator runs `journalctl -p err` after etcd was killed.',
    expected: "The output contains the daemon's errors, and none of the daemon's other log messages.",
    manualAction: null,
    execute: async (hosts) => {
      const [first] = hosts;
      await first.runOrThrow('pkill -9 -x etcd');
      await waitUntilHealthy(hosts);
      const errors = await first.runOrThrow('journalctl -u quorated -p err -o cat --no-pager');
      const lines = errors.split('\n').filter((line) => line.startsWith('{'));
      if (!errors.includes('etcd exited unexpectedly') || lines.some((line) => !line.includes('"level":"error"')))
        throw new Error(`the journal has unexpected error entries: ${errors.slice(0, 500)}`);
      return `The journal returned ${lines.length} lines, all at the error level.`;
    },
  },
];

/**
 * Creates a three-host cluster. Two hosts install the packages as in docs/getting-started/install.md, and the third
 * host runs the join token's install command.
 */
const install = async ([first, second, third]: Hosts): Promise<void> => {
  for (const host of [first, second]) await host.runOrThrow(INSTALL);
  await first.runOrThrow('systemctl start quorated', { timeoutMs: WAIT_MS });
  const createJoinToken = async () =>
    CreateJoinTokenOutputSchema.parse(JSON.parse(await first.runOrThrow('quorate host add --json')));
  await second.runOrThrow(
    `quorated join --invite ${(await createJoinToken()).invitation} --name ${second.name} && systemctl start quorated`,
    { timeoutMs: WAIT_MS },
  );
  // The hosts have no sudo, and commands already run as root.
  await third.runOrThrow((await createJoinToken()).installCommand?.replace(/^sudo /, '') ?? 'false', {
    timeoutMs: WAIT_MS,
  });
};

const printJournals = async (hosts: readonly SystemdHost[], log: (line: string) => void): Promise<void> => {
  for (const host of hosts)
    log(`===== ${host.name}\n${(await host.run('journalctl -u quorated -o cat --no-pager -n 15')).stdout}`);
};

export const systemd: RunnableTopic<Hosts> = {
  name: 'systemd',
  title: 'Reboots, power failures and systemd',
  scenarios,
  findSkipReason: checkSystemdHostsSupport,
  createEnvironment: async (log) => {
    const environment = await createSystemdHosts(3, log);
    const hosts = environment.hosts as Hosts;
    return {
      context: hosts,
      start: () => install(hosts),
      settle: () => waitUntilHealthy(hosts),
      close: ({ hasFailed }) => printJournals(hasFailed ? hosts : [], log).finally(environment.close),
    };
  },
};
