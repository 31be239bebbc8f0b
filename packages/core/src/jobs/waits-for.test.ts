import { describe, expect, it } from 'vitest';
import { describeJobWait } from '../descriptions/job-wait';
import { describeBoundWork } from './waits-for';

const members = [
  { name: 'n1', phase: 'ready' },
  { name: 'n2', phase: 'unreachable' },
] as const;
const job = { phase: 'queued', kind: 'backup.snapshot', replica: null } as const;

describe('describeJobWait', () => {
  it.each([
    ['null if any worker can run the job', job, null],
    ['null if the pinned replica is up', { ...job, replica: 'n1' }, null],
    ['the pinned replica if it is unreachable', { ...job, replica: 'n2' }, 'n2, which is unreachable'],
    [
      'the pinned replica if it is not a member',
      { ...job, replica: 'n9' },
      'n9, which is not a member of this cluster',
    ],
    [
      'an external worker for an external kind',
      { ...job, kind: 'report.make' },
      'an external worker for report.make jobs',
    ],
    ['null if the job is running', { ...job, phase: 'running', replica: 'n9' }, null],
  ] as const)('returns %s', (_title, waitingJob, expected) =>
    expect(describeJobWait(waitingJob, members)).toBe(expected),
  );
});

describe('describeBoundWork', () => {
  it.each([
    [{ schedules: ['nightly'], waitingJobs: 0 }, 'the schedule nightly'],
    [{ schedules: ['a', 'b'], waitingJobs: 1 }, 'the schedules a, b and 1 waiting job'],
    [{ schedules: [], waitingJobs: 3 }, '3 waiting jobs'],
    [{ schedules: ['a', 'b', 'c', 'd', 'e', 'f', 'g'], waitingJobs: 0 }, 'the schedules a, b, c, d, e and 2 more'],
  ])('describes %j', (work, expected) => expect(describeBoundWork(work)).toBe(expected));
});
