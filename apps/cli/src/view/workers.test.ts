import { expect, it } from 'vitest';
import { formatWorkers } from './workers';

const nowMs = Date.parse('2026-01-02T03:04:15.000Z');
const startedAt = '2026-01-02T03:04:05.000Z';

it('distinguishes built-in from external workers, and shows a hint when there are no workers', () => {
  expect(
    formatWorkers(
      [
        {
          id: 'n1-aaaa0000',
          name: 'n1',
          type: 'replica',
          startedAt,
          leaseSeconds: null,
          running: 12,
          kinds: [],
          commands: [],
        },
        {
          id: 'x-bbbb0000',
          name: 'reports',
          type: 'external',
          startedAt,
          leaseSeconds: 30,
          running: 0,
          kinds: ['report.make'],
          commands: null,
        },
      ],
      nowMs,
    ),
  ).toBe(`NAME     TYPE      RUNNING  LEASE  JOB KINDS       STARTED   ID
n1       replica        12         built-in kinds  10 s ago  n1-aaaa0000
reports  external        0   30 s  report.make     10 s ago  x-bbbb0000
`);
  expect(formatWorkers([], nowMs)).toContain('workers.enabled');
});
