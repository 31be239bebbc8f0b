import type { Schedule } from '@quorate/core/api/schedules';
import { expect, it } from 'vitest';
import { formatSchedule, formatSchedules } from './schedules';

const NOW_MS = Date.parse('2026-01-02T03:04:15.000Z');

const schedule = (overrides: Partial<Schedule> = {}): Schedule => ({
  name: 'nightly',
  timing: { cron: '0 3 * * *', zone: 'Europe/Berlin' },
  job: {
    kind: 'a.b',
    queue: 'mail',
    priority: 2,
    replica: 'n1',
    payload: { n: 1 },
    timeoutMs: 60_000,
    retry: { attempts: 3, first: 1_000, factor: 2, cap: 300_000 },
  },
  missed: 'all',
  overlap: 'skip',
  isPaused: false,
  createdAt: '2026-01-02T03:04:05.000Z',
  createdBy: 'ada',
  next: ['2026-01-02T03:05:15.000Z', '2026-01-03T03:05:15.000Z'],
  last: { at: '2026-01-02T03:04:05.000Z', jobId: 'jobone01' },
  missedTicks: 2,
  problem: null,
  etag: '7',
  ...overrides,
});

it('lists the next run, last run and problem of each schedule, and names the unreadable ones', () => {
  const problem = { code: 'INVALID_INPUT', message: 'no such kind', at: '2026-01-02T03:04:10.000Z' };
  const often = schedule({ name: 'often', timing: { everyMs: 90_000 }, isPaused: true, next: [], last: null, problem });
  const page = { schedules: [schedule(), often], unreadable: ['broken'], nextCursor: null, total: 2 };
  expect(
    formatSchedules(page, NOW_MS),
  ).toBe(`NAME     SCHEDULE                   KIND  NEXT RUN  LAST RUN            PROBLEM
nightly  0 3 * * * (Europe/Berlin)  a.b   in 1 min  10 s ago: jobone01
often    every 90s                  a.b   paused    never               INVALID_INPUT

These schedules cannot be read and are not running: broken. Recreate or delete them.
`);
});

it('shows the details and upcoming runs of one schedule', () => {
  const out = formatSchedule(schedule(), NOW_MS);
  expect(out).toMatch(
    /schedule +0 3 \* \* \* \(Europe\/Berlin\)\nstate +active[\s\S]*attempts +3\ntimeout +1m\nmissed runs +run all \(2 skipped so far\)\noverlap +skip a run while/,
  );
  expect(out).toMatch(
    /next runs\n {2}2026-01-0\d \d\d:\d\d:15 \S+ \(in 1 min\)\n {2}2026-01-0\d \d\d:\d\d:15 \S+ \(in 1 d\)\n$/,
  );
});
