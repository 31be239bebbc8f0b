/** What a boot, a power cut and the unit do, on hosts with a real systemd that were installed as the guide says. */
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import {
  createSystemdHosts,
  INSTALL,
  type SystemdHost,
  type SystemdHosts,
  systemdHostsObstacle,
} from '../../harness/systemd-hosts';
import { waitFor } from '../../harness/wait-for';
import type { Row, Seen, Topic } from '../bad-day';

type HostDay = Row & { readonly play: (hosts: Hosts) => Promise<string> };
type Hosts = readonly [SystemdHost, SystemdHost, SystemdHost];

const WAIT_MS = 90_000;

const status = async (host: SystemdHost): Promise<string> => (await host.run('quorate cluster status')).stdout;
const untilHealthy = (hosts: Hosts) =>
  waitFor(async () => (await Promise.all(hosts.map(status))).every((text) => text.includes('3 of 3')), {
    timeoutMs: WAIT_MS,
    everyMs: 1_000,
    what: 'three voters, asked on each host',
  });

const days: readonly HostDay[] = [
  {
    name: 'start-then-ask',
    injected: 'A script starts the systemd service and immediately queries the cluster status.',
    promised: '`systemctl start` returns only when the daemon can respond to requests.',
    by: 'nobody',
    play: async ([first]) => {
      await first.must('systemctl stop quorated');
      const answer = await first.must('systemctl start quorated && quorate cluster status', { timeoutMs: WAIT_MS });
      return `systemctl start, then: ${answer.split('\n')[0] ?? ''}; ${(await first.must('systemctl show quorated --property=StatusText')).trim()}`;
    },
  },
  {
    name: 'power-cut',
    injected: 'All three hosts lose power at the same time and then boot together.',
    promised: 'The cluster resumes automatically with all acknowledged writes.',
    by: 'nobody',
    play: async (hosts) => {
      const [first] = hosts;
      const minted = await first.must('quorate cluster join-token create --name before-the-cut --json');
      await Promise.all(hosts.map((host) => host.powerCut()));
      await Promise.all(hosts.map((host) => host.boot()));
      await untilHealthy(hosts);
      const listed = await first.must('quorate cluster join-token list');
      if (!listed.includes('before-the-cut'))
        throw new Error(`a join token that was acknowledged is gone: ${minted}\n${listed}`);
      return 'All three voters resumed. A join token that was created just before the power failure still exists.';
    },
  },
  {
    name: 'network-late',
    injected: 'A host boots 8 seconds before its network interface gets an IP address.',
    promised: 'The replica waits for the address and then resumes as a voter.',
    by: 'nobody',
    play: async (hosts) => {
      const late = hosts[2];
      await late.powerCut();
      await late.boot({ cable: false });
      await waitFor(async () => (await late.run('systemctl is-active quorated')).stdout.trim() !== 'failed', {
        timeoutMs: 10_000,
        what: 'the unit to be there',
      });
      await late.run('sleep 8');
      await late.plugIn();
      await untilHealthy(hosts);
      const members = await hosts[0].must('quorate cluster member list');
      if (members.includes('127.0.0.1')) throw new Error(`it announced a loopback address:\n${members}`);
      return 'The replica resumed as a voter with the address that was assigned late.';
    },
  },
  {
    name: 'backup-dir-unusable',
    injected: 'Backups are configured with a directory that is not writable, and the replicas restart one at a time.',
    promised: 'Every replica starts normally, and a health check reports the failing backups.',
    by: 'nobody',
    play: async (hosts) => {
      for (const host of hosts) {
        await host.must(
          `grep -q backup /etc/quorate/quorate.yaml || printf 'workers:\\n  backup:\\n    enabled: true\\n    dir: /proc/quorate-backups\\n' >> /etc/quorate/quorate.yaml`,
        );
        await host.must('systemctl restart quorated', { timeoutMs: WAIT_MS });
      }
      await untilHealthy(hosts);
      await waitFor(async () => (await status(hosts[0])).includes('BACKUP_FAILING'), {
        timeoutMs: WAIT_MS,
        everyMs: 1_000,
        what: 'the finding',
      });
      return 'All three voters started, and the health check BACKUP_FAILING was reported.';
    },
  },
  {
    name: 'errors-in-the-journal',
    injected: 'An operator runs `journalctl -p err` after etcd was killed.',
    promised: "The output contains the daemon's errors, and none of the daemon's other log messages.",
    by: 'nobody',
    play: async (hosts) => {
      const [first] = hosts;
      await first.must('pkill -9 -x etcd');
      await untilHealthy(hosts);
      const errors = await first.must('journalctl -u quorated -p err -o cat --no-pager');
      const lines = errors.split('\n').filter((line) => line.startsWith('{'));
      if (!errors.includes('etcd exited unexpectedly') || lines.some((line) => !line.includes('"level":"error"')))
        throw new Error(`found: ${errors.slice(0, 500)}`);
      return `The journal returned ${lines.length} lines, all at the error level.`;
    },
  },
];

/** Three hosts: two with the packages, as docs/getting-started/install.md says, and a bare one that is given the line which installs and joins. */
const install = async ({ hosts }: SystemdHosts): Promise<Hosts> => {
  const [first, second, third] = hosts;
  if (first === undefined || second === undefined || third === undefined) throw new Error('three hosts are needed');
  for (const host of [first, second]) await host.must(INSTALL);
  await first.must('systemctl start quorated', { timeoutMs: WAIT_MS });
  const mint = async () =>
    CreateJoinTokenOutputSchema.parse(JSON.parse(await first.must('quorate cluster join-token create --json')));
  await second.must(
    `quorated join --invite ${(await mint()).invitation} --name ${second.name} && systemctl start quorated`,
    { timeoutMs: WAIT_MS },
  );
  // There is no sudo, and nobody but root.
  await third.must((await mint()).installCommand?.replace(/^sudo /, '') ?? 'false', { timeoutMs: WAIT_MS });
  await untilHealthy([first, second, third]);
  return [first, second, third];
};

const tellLogs = async (hosts: readonly SystemdHost[], say: (line: string) => void): Promise<void> => {
  for (const host of hosts)
    say(`===== ${host.name}\n${(await host.run('journalctl -u quorated -o cat --no-pager -n 15')).stdout}`);
};

export const systemd: Topic = {
  name: 'systemd',
  about: 'Reboots, power failures and systemd',
  rows: days,
  obstacle: systemdHostsObstacle,
  run: async function* ({ isAsked, say, onInterrupt }): AsyncIterable<Seen> {
    const made = await createSystemdHosts(3, say);
    onInterrupt(made.close);
    try {
      const hosts = await install(made).catch(async (error: unknown) => {
        await tellLogs(made.hosts, say);
        throw error;
      });
      for (const day of days.filter(isAsked)) {
        const startedAt = performance.now();
        const result = (outcome: Seen['outcome'], seen: string): Seen => ({
          row: day,
          outcome,
          seen,
          seconds: (performance.now() - startedAt) / 1_000,
        });
        try {
          const seen = await day.play(hosts);
          await untilHealthy(hosts);
          yield result('kept', seen);
        } catch (error) {
          await tellLogs(hosts, say);
          yield result('broken', error instanceof Error ? error.message.slice(0, 500) : String(error));
        }
      }
    } finally {
      await made.close();
    }
  },
};
