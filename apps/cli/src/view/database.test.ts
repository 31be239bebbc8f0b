import type { DatabaseUsage, DefragmentStep } from '@quorate/core/api/database';
import { describe, expect, it } from 'vitest';
import { databaseView, reclaimEnd, stepLine } from './database';

const MiB = 1_048_576;
const usage = (part: Partial<DatabaseUsage> = {}): DatabaseUsage => ({
  replica: 'n0',
  quotaBytes: 2_048 * MiB,
  members: [
    { id: 'a1', name: 'n0', sizeBytes: 1_800 * MiB },
    { id: 'b2', name: '', sizeBytes: null },
  ],
  inUseBytes: 400 * MiB,
  fullInMs: 2 * 86_400_000,
  isFull: false,
  families: [{ name: 'jobs/log', keys: 12, bytes: 300 * MiB }],
  isComplete: true,
  ...part,
});
const step = (part: Partial<DefragmentStep> = {}): DefragmentStep => ({
  action: 'defragment',
  member: 'n0',
  phase: 'done',
  message: 'took 9 ms',
  bytesBefore: 16 * MiB,
  bytesAfter: MiB,
  ...part,
});

describe('the database', () => {
  it('is told with quota, members and what fills it', () => {
    expect(databaseView(usage())).toBe(
      [
        'quota 2.0 GiB; 400 MiB in use on n0, including history',
        'estimated to be full in 2 d, based on growth over the last 24 hours',
        '',
        'MEMBER  DATABASE  QUOTA USED',
        'n0       1.8 GiB         87%',
        'b2             -           -',
        '',
        'RECORD TYPE  KEYS     SIZE',
        'jobs/log       12  300 MiB',
        '',
      ].join('\n'),
    );
  });

  it('that is full says what to do, and not when it will be', () => {
    const text = databaseView(usage({ isFull: true, fullInMs: 0 }));
    expect(text).toContain('quorate cluster defrag');
    expect(text).not.toContain('full in');
  });

  it('says that a part was counted, and leaves out what is not known', () => {
    const text = databaseView(usage({ isComplete: false, inUseBytes: null, fullInMs: null }));
    expect(text).toContain('record counts are incomplete');
    expect(text.split('\n')[0]).toBe('quota 2.0 GiB');
  });
});

describe('a step', () => {
  it('is one line', () => {
    expect(stepLine(step())).toBe('defragment n0            done 16.0 MiB → 1.0 MiB (took 9 ms)');
    expect(
      stepLine(
        step({ action: 'disarm', member: null, phase: 'running', message: '', bytesBefore: null, bytesAfter: null }),
      ),
    ).toBe('disarm                   running');
  });

  it('of many is summed up at the end', () => {
    const state = { phase: 'done' as const, replica: 'n0', startedAt: '', endedAt: '', error: null };
    expect(reclaimEnd({ ...state, steps: [step(), step({ phase: 'skipped' })] })).toBe(
      '1 member defragmented, 1 skipped (coordinated by n0)\n',
    );
    expect(reclaimEnd({ ...state, steps: [step(), step()] })).toBe('2 members defragmented (coordinated by n0)\n');
  });
});
