/** Failure scenarios in which a host's clock is wrong at boot, jumps suddenly, or is corrected late by NTP. */

import path from 'node:path';
import { HOUR_MS } from '@quorate/core/units';
import { createHostClock, type HostClock, hasHostClocks } from '../../harness/host-clock';
import type { Replica } from '../../harness/replica';
import { expectSuccess } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { defineClusterTopic } from '../cluster-topic';
import type { ScenarioContext } from '../scenario-context';

const WAIT = { timeoutMs: 60_000 };

/** Restarts a replica with an adjustable fake clock. `offset` is a libfaketime offset such as "+3h". */
const restartWithClock = async (replica: Replica, offset: string): Promise<HostClock> => {
  const clock = createHostClock(path.join(replica.dir, 'clock'), offset);
  await replica.stop();
  replica.start({ env: clock.env });
  return clock;
};

const listSkewWarnings = async ({ cluster }: ScenarioContext, replica: Replica): Promise<readonly string[]> =>
  (await cluster.status(replica)).healthChecks.filter(({ code }) => code === 'CLOCK_SKEW').map(({ title }) => title);

/**
 * Waits until every replica reports exactly one clock skew whose title contains `expectedText`, or no skew if it is
 * null.
 */
const waitForSkewWarning = async (context: ScenarioContext, expectedText: string | null): Promise<void> => {
  const matches = (titles: readonly string[]) =>
    expectedText === null ? titles.length === 0 : titles.length === 1 && (titles[0] ?? '').includes(expectedText);
  for (const replica of context.cluster.replicas)
    await waitFor(async () => matches(await listSkewWarnings(context, replica)), {
      ...WAIT,
      description: `${replica.name} to report ${expectedText ?? 'no clock skew'}`,
    });
};

const createSchedule = async (replica: Replica, name: string, ...timing: string[]): Promise<void> => {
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
  expectSuccess('quorate job schedule set', await replica.quorate(['job', 'schedule', 'set', name, ...timing, ...job]));
};

type ScheduleStatus = {
  readonly next: readonly string[];
  readonly last: { readonly at: string } | null;
  readonly missedTicks: number;
};
const showSchedule = async (replica: Replica, name: string): Promise<ScheduleStatus> => {
  const { stdout } = await replica.quorate(['job', 'schedule', 'show', name, '--json']);
  const output: unknown = JSON.parse(stdout);
  return (
    typeof output === 'object' && output !== null && 'schedule' in output ? output.schedule : output
  ) as ScheduleStatus;
};

/** Waits until a schedule that runs every second has a new run with a correct timestamp. */
const waitForScheduleRun = async (replica: Replica, name: string): Promise<void> => {
  const since = Date.now();
  await waitFor(
    async () => {
      const tickMs = Date.parse((await showSchedule(replica, name)).last?.at ?? '');
      return tickMs > since && tickMs <= Date.now() + 1_000;
    },
    { ...WAIT, description: `schedule ${name} to run at the current time` },
  );
};

/** Verifies that an hourly schedule is due at the next full hour and has not run early. */
const assertHourly = async (replica: Replica, name: string): Promise<void> => {
  const { next, last, missedTicks } = await showSchedule(replica, name);
  const dueMs = Math.ceil(Date.now() / HOUR_MS) * HOUR_MS;
  const isOnTime = last === null && missedTicks === 0 && Math.abs(Date.parse(next[0] ?? '') - dueMs) <= HOUR_MS / 60;
  if (!isOnTime) throw new Error(`${name} at ${replica.name}: ${JSON.stringify({ next: next[0], last, missedTicks })}`);
};

export const clocks = defineClusterTopic({
  name: 'clocks',
  title: 'Clock errors',
  needs: () => (hasHostClocks() ? null : 'these scenarios require the libfaketime package'),
  cluster: { block: 23, config: { rejoin: 'approval' } },
  scenarios: [
    {
      name: 'clock-ahead',
      fault: 'One of three hosts restarts with its clock three hours ahead.',
      expected:
        'Schedules run on time, tokens stay valid on every replica, and every replica reports which clock is wrong. The warning clears when the clock is corrected.',
      manualAction: null,
      execute: async (context) => {
        const { cluster } = context;
        const first = cluster.replica(0);
        const ahead = cluster.replica(2);
        await createSchedule(first, 'hourly', '--cron', '0 * * * *');
        await createSchedule(first, 'steady', '--every', '1s');
        const clock = await restartWithClock(ahead, '+3h');
        await ahead.waitReady(WAIT);
        await waitForSkewWarning(context, `${ahead.name} is 3 hours ahead`);
        const created = await cluster.createJoinToken(first, { ttl: '5m' });
        const listedToken = (await cluster.tokens(ahead)).find(({ id }) => id === created.token.id);
        if (listedToken?.state !== 'active')
          throw new Error(`a five-minute token is ${listedToken?.state} on ${ahead.name}`);
        await waitForScheduleRun(first, 'steady');
        for (const replica of [first, ahead]) await assertHourly(replica, 'hourly');
        clock.set('+0');
        await waitForSkewWarning(context, null);
        await assertHourly(ahead, 'hourly');
        return 'All three replicas reported the skew, and schedules ran on time. The warning cleared without a restart.';
      },
    },
    {
      name: 'clock-jumps',
      fault:
        'The clock of a running host briefly jumps more than a year ahead, past the expiry of all certificates. The clock then jumps to one day behind.',
      expected: 'Schedules keep running at the correct time. No scheduled run is postponed.',
      manualAction: null,
      execute: async (context) => {
        const first = context.cluster.replica(0);
        const jumping = context.cluster.replica(1);
        await createSchedule(first, 'hourly-2', '--cron', '0 * * * *');
        await createSchedule(first, 'steady-2', '--every', '1s');
        const clock = await restartWithClock(jumping, '+0');
        await jumping.waitReady(WAIT);
        await waitForSkewWarning(context, null);
        for (const [offset, expectedText] of [
          ['+400d', '400 days ahead'],
          ['-1d', '24 hours behind'],
        ] as const) {
          clock.set(offset);
          await waitFor(
            async () => (await listSkewWarnings(context, first)).some((title) => title.includes(expectedText)),
            {
              ...WAIT,
              description: `${first.name} to report ${expectedText}`,
            },
          );
          await waitForScheduleRun(first, 'steady-2');
        }
        clock.set('+0');
        await waitForSkewWarning(context, null);
        await assertHourly(first, 'hourly-2');
        return 'Every jump was reported, and schedules kept running. The hourly schedule is due at the next full hour.';
      },
    },
    {
      name: 'certificates-of-another-time',
      fault:
        'A host without a clock battery boots with its clock 500 days behind, and issues certificates for that date. NTP corrects the clock after the daemon has started.',
      expected:
        'The replica renews its certificates as soon as the clock is corrected, and resumes as a voter without a restart.',
      manualAction: null,
      execute: async (context) => {
        const late = context.cluster.replica(2);
        const clock = await restartWithClock(late, '-500d');
        await waitFor(() => late.etcdPid() !== null, { ...WAIT, description: `etcd on ${late.name} to start` });
        const pid = late.pid();
        clock.set('+0');
        const startedAt = performance.now();
        await late.waitReady(WAIT);
        await context.settle();
        if (late.pid() !== pid) throw new Error('the daemon was restarted');
        return `The replica was a reachable voter ${Math.round((performance.now() - startedAt) / 1_000)} s after its clock was corrected, without a restart.`;
      },
    },
    {
      name: 'joins-before-ntp',
      fault: 'A host tries to join while its clock is 90 minutes behind.',
      expected: 'The host reports the clock skew, waits, and joins when the clock is corrected.',
      manualAction: null,
      execute: async ({ cluster }) => {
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
          description: 'the joining replica to report JOIN_CLOCK_SKEW',
        });
        clock.set('+0');
        await joiner.waitReady({ timeoutMs: 120_000 });
        return 'The host reported the clock skew, waited, and became a voter automatically.';
      },
    },
  ],
});
