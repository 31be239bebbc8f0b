import { describe, expect, it } from 'vitest';
import { describeBoundWork, waitsFor } from './waits-for';

const members = [
  { name: 'n1', phase: 'ready' },
  { name: 'n2', phase: 'unreachable' },
] as const;
const job = { phase: 'queued', kind: 'backup.snapshot', replica: null } as const;

describe('what a job waits for', () => {
  it.each([
    ['nobody when any worker may run it', job, null],
    ['nobody when its replica is there', { ...job, replica: 'n1' }, null],
    ['its replica while that is away', { ...job, replica: 'n2' }, 'n2, which is unreachable'],
    ['its replica also when that is gone', { ...job, replica: 'n9' }, 'n9, which is not a member of this cluster'],
    ['a worker from outside', { ...job, kind: 'report.make' }, 'an external worker for report.make jobs'],
    ['nobody once it runs', { ...job, phase: 'running', replica: 'n9' }, null],
  ] as const)('is %s', (_title, one, expected) => expect(waitsFor(one, members)).toBe(expected));
});

describe('work that only one replica may do', () => {
  it.each([
    [{ schedules: ['nightly'], waitingJobs: 0 }, 'the schedule nightly'],
    [{ schedules: ['a', 'b'], waitingJobs: 1 }, 'the schedules a, b and 1 waiting job'],
    [{ schedules: [], waitingJobs: 3 }, '3 waiting jobs'],
    [{ schedules: ['a', 'b', 'c', 'd', 'e', 'f', 'g'], waitingJobs: 0 }, 'the schedules a, b, c, d, e and 2 more'],
  ])('is named, %j', (work, words) => expect(describeBoundWork(work)).toBe(words));
});
