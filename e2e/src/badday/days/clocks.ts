/** Hosts whose clock is wrong: from the start, all of a sudden, or until NTP comes. */
import path from 'node:path';
import { createHostClock, type HostClock, hasHostClocks } from '../../harness/host-clock';
import type { Replica } from '../../harness/replica';
import { expectSuccess } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import type { Topic } from '../bad-day';
import { clusterTopic } from '../cluster-topic';
import type { Stage } from '../stage';

const WAIT = { timeoutMs: 60_000 };
const HOUR_MS = 3_600_000;

/** Starts a replica again on a host whose clock can be set. */
const withClock = async (one: Replica, offset: string): Promise<HostClock> => {
  const clock = createHostClock(path.join(one.dir, 'clock'), offset);
  await one.stop();
  one.start({ env: clock.env });
  return clock;
};

const skewAt = async ({ cluster }: Stage, at: Replica): Promise<readonly string[]> =>
  (await cluster.status(at)).healthChecks.filter(({ code }) => code === 'CLOCK_SKEW').map(({ title }) => title);

/** Every replica says the same about the clocks: what one title holds, or nothing. */
const waitSkew = async (stage: Stage, words: string | null): Promise<void> => {
  const isTold = (titles: readonly string[]) =>
    words === null ? titles.length === 0 : titles.length === 1 && (titles[0] ?? '').includes(words);
  for (const at of stage.cluster.replicas)
    await waitFor(async () => isTold(await skewAt(stage, at)), {
      ...WAIT,
      what: `${at.name} to say ${words ?? 'nothing'} of clocks`,
    });
};

const schedule = async (at: Replica, name: string, ...timing: string[]): Promise<void> => {
  const job = [
    '--kind',
    'http.request',
    '--payload',
    '{"url":"https://192.0.2.1/"}',
    '--attempts',
    '1',
    '--timeout',
    '1s',
  ];
  expectSuccess('quorate schedule set', await at.quorate(['schedule', 'set', name, ...timing, ...job]));
};

type Shown = {
  readonly next: readonly string[];
  readonly last: { readonly at: string } | null;
  readonly missedTicks: number;
};
const shown = async (at: Replica, name: string): Promise<Shown> => {
  const { stdout } = await at.quorate(['schedule', 'show', name, '--json']);
  const answer: unknown = JSON.parse(stdout);
  return (typeof answer === 'object' && answer !== null && 'schedule' in answer ? answer.schedule : answer) as Shown;
};

/** A schedule of every second goes on: its ticks are those of the right time. */
const waitTicks = async (at: Replica, name: string): Promise<void> => {
  const since = Date.now();
  await waitFor(
    async () => {
      const tickMs = Date.parse((await shown(at, name)).last?.at ?? '');
      return tickMs > since && tickMs <= Date.now() + 1_000;
    },
    { ...WAIT, what: `the ticks of ${name} to be those of now` },
  );
};

/** The next tick of an hourly schedule is the next full hour, and none has come early. */
const assertHourly = async (at: Replica, name: string): Promise<void> => {
  const { next, last, missedTicks } = await shown(at, name);
  const dueMs = Math.ceil(Date.now() / HOUR_MS) * HOUR_MS;
  const isRight = last === null && missedTicks === 0 && Math.abs(Date.parse(next[0] ?? '') - dueMs) <= HOUR_MS / 60;
  if (!isRight) throw new Error(`${name} at ${at.name}: ${JSON.stringify({ next: next[0], last, missedTicks })}`);
};

const topic = clusterTopic({
  name: 'clocks',
  about: 'Clock errors',
  cluster: { block: 23, config: { rejoin: 'approval' } },
  days: [
    {
      name: 'clock-ahead',
      injected: 'One of three hosts restarts with its clock three hours ahead.',
      promised:
        'Schedules run on time, tokens stay valid on every replica, and every replica reports which clock is wrong. The warning clears when the clock is corrected.',
      by: 'nobody',
      play: async (stage) => {
        const { cluster } = stage;
        const first = cluster.replica(0);
        const ahead = cluster.replica(2);
        await schedule(first, 'hourly', '--cron', '0 * * * *');
        await schedule(first, 'steady', '--every', '1s');
        const clock = await withClock(ahead, '+3h');
        await ahead.waitReady(WAIT);
        await waitSkew(stage, `${ahead.name} is 3 hours ahead`);
        const minted = await cluster.mint(first, { ttl: '5m' });
        const told = (await cluster.tokens(ahead)).find(({ id }) => id === minted.token.id);
        if (told?.state !== 'active') throw new Error(`a token of five minutes is ${told?.state} at ${ahead.name}`);
        await waitTicks(first, 'steady');
        for (const at of [first, ahead]) await assertHourly(at, 'hourly');
        clock.set('+0');
        await waitSkew(stage, null);
        await assertHourly(ahead, 'hourly');
        return 'All three replicas reported the skew, and schedules ran on time. The warning cleared without a restart.';
      },
    },
    {
      name: 'clock-jumps',
      injected:
        'The clock of a running host briefly jumps more than a year ahead, past the expiry of all certificates. The clock then jumps to one day behind.',
      promised: 'Schedules keep running at the correct time. No scheduled run is postponed.',
      by: 'nobody',
      play: async (stage) => {
        const first = stage.cluster.replica(0);
        const jumping = stage.cluster.replica(1);
        await schedule(first, 'hourly-2', '--cron', '0 * * * *');
        await schedule(first, 'steady-2', '--every', '1s');
        const clock = await withClock(jumping, '+0');
        await jumping.waitReady(WAIT);
        await waitSkew(stage, null);
        for (const [offset, words] of [
          ['+400d', '400 days ahead'],
          ['-1d', '24 hours behind'],
        ] as const) {
          clock.set(offset);
          await waitFor(async () => (await skewAt(stage, first)).some((title) => title.includes(words)), {
            ...WAIT,
            what: `${first.name} to say ${words}`,
          });
          await waitTicks(first, 'steady-2');
        }
        clock.set('+0');
        await waitSkew(stage, null);
        await assertHourly(first, 'hourly-2');
        return 'Every jump was reported, and schedules kept running. The hourly schedule is due at the next full hour.';
      },
    },
    {
      name: 'certificates-of-another-time',
      injected:
        'A host without a clock battery boots with its clock 500 days behind, and issues certificates for that date. NTP corrects the clock after the daemon has started.',
      promised:
        'The replica renews its certificates as soon as the clock is corrected, and resumes as a voter without a restart.',
      by: 'nobody',
      play: async (stage) => {
        const late = stage.cluster.replica(2);
        const clock = await withClock(late, '-500d');
        await waitFor(() => late.etcdPid() !== null, { ...WAIT, what: `etcd of ${late.name}` });
        const pid = late.pid();
        clock.set('+0');
        const began = performance.now();
        await late.waitReady(WAIT);
        await stage.settle();
        if (late.pid() !== pid) throw new Error('the daemon was started anew');
        return `The replica was a reachable voter ${Math.round((performance.now() - began) / 1_000)} s after its clock was corrected, without a restart.`;
      },
    },
    {
      name: 'joins-before-ntp',
      injected: 'A host tries to join while its clock is 90 minutes behind.',
      promised: 'The host reports the clock skew, waits, and joins when the clock is corrected.',
      by: 'nobody',
      play: async ({ cluster }) => {
        const first = cluster.replica(0);
        const joiner = cluster.replica(2);
        await cluster.remove(first, joiner.name);
        await joiner.stop();
        joiner.wipe();
        expectSuccess('quorated join', await cluster.join(joiner));
        const clock = createHostClock(path.join(joiner.dir, 'clock'), '-90m');
        joiner.start({ env: clock.env });
        await waitFor(() => joiner.output().includes('JOIN_CLOCK_SKEW'), {
          ...WAIT,
          what: 'the joiner to name its clock',
        });
        clock.set('+0');
        await joiner.waitReady({ timeoutMs: 120_000 });
        return 'The host reported the clock skew, waited, and became a voter automatically.';
      },
    },
  ],
});

export const clocks: Topic = {
  ...topic,
  obstacle: async () => (hasHostClocks() ? topic.obstacle() : 'these scenarios require the libfaketime package'),
};
