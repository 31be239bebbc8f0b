import { PutScheduleInputSchema, type Schedule } from '@quorate/core/api/schedules';
import { formatDuration, parseDurationMs } from '@quorate/core/config/duration';
import { describe, expect, it } from 'vitest';
import { draftOf, msOf, msText, newScheduleDraft, previewTicks, readScheduleDraft, type ScheduleDraft } from './schedule-draft';

const NOW = Date.parse('2026-11-21T12:00:00.000Z');
const draft: ScheduleDraft = { ...newScheduleDraft('UTC'), name: 'nightly' };
const read = (part: Partial<ScheduleDraft>, edited: Schedule | null = null) => readScheduleDraft({ ...draft, ...part }, { nowMs: NOW, edited });
const stored: Schedule = {
  name: 'nightly',
  timing: { everyMs: 90_000 },
  job: {
    kind: 'mail.send',
    queue: 'mail',
    priority: 2,
    replica: 'r1',
    payload: { to: 'a@b' },
    timeoutMs: 30_000,
    retry: { attempts: 3, first: 500, factor: 2, cap: 60_000 },
  },
  missed: 'skip',
  overlap: 'skip',
  isPaused: true,
  createdAt: '2026-11-21T12:00:00.000Z',
  createdBy: 'admin',
  next: [],
  last: null,
  missedTicks: 0,
  problem: null,
  etag: '77',
};

describe('readScheduleDraft', () => {
  it('makes of a new draft what the API takes', () => {
    const wish = read({});
    expect(wish.ok && PutScheduleInputSchema.strict().safeParse(wish.wish).success).toBe(true);
    expect(wish.ok && wish.wish.timing).toEqual({ cron: '0 3 * * *', zone: 'UTC' });
    expect(wish.ok && 'ifMatch' in wish.wish).toBe(false);
  });

  it('keeps of a changed schedule what the form does not show', () => {
    const wish = readScheduleDraft(draftOf(stored, 'UTC'), { nowMs: NOW, edited: stored });
    expect(wish).toEqual({
      ok: true,
      wish: {
        name: 'nightly',
        timing: { every: '90s' },
        job: {
          kind: 'mail.send',
          queue: 'mail',
          priority: 2,
          replica: 'r1',
          payload: { to: 'a@b' },
          timeout: '30s',
          retry: { attempts: 3, first: '500ms', factor: 2, cap: '1m' },
        },
        missed: 'skip',
        overlap: 'skip',
        isPaused: true,
        ifMatch: '77',
      },
    });
    expect(wish.ok && PutScheduleInputSchema.strict().safeParse(wish.wish).success).toBe(true);
  });

  it.each([
    [{ name: 'Nightly' }, ['job', 'name']],
    [{ cron: '99 * * * *' }, ['job', 'timing']],
    [{ zone: 'Mars/Olympus' }, ['job', 'timing']],
    [{ way: 'every' as const, every: '10ms' }, ['job', 'timing']],
    [{ way: 'every' as const, every: 'often' }, ['job', 'timing']],
  ])('names what is wrong with %o', (part, fields) => {
    const wish = read(part);
    expect(wish.ok ? [] : Object.keys(wish.problems).toSorted()).toEqual(fields);
  });

  it('hands on what is wrong with the job', () => {
    const wish = read({ job: { ...draft.job, payload: '[' } });
    expect(wish.ok ? {} : Object.keys(wish.problems.job)).toEqual(['payload']);
  });
});

describe('previewTicks', () => {
  it('tells the next five times of an expression in its zone', () => {
    const { at } = previewTicks({ ...draft, cron: '0 3 * * *', zone: 'Europe/Berlin' }, NOW);
    expect(at).toHaveLength(5);
    expect(at[0]).toBe(Date.parse('2026-11-22T02:00:00.000Z'));
  });

  it('counts an interval from now, and says when nothing ever comes', () => {
    expect(previewTicks({ ...draft, way: 'every', every: '1h' }, NOW).at[0]).toBe(NOW + 3_600_000);
    expect(previewTicks({ ...draft, cron: '0 0 30 2 *' }, NOW).problem).toBe('This cron expression does not match any date.');
  });
});

describe('durations', () => {
  it.each(['500ms', '30s', '15m', '6h', '7d', '1', 'x', '', '1.5h', '9999999999s'])('reads "%s" as the core does', (text) => {
    expect(msOf(text)).toBe(parseDurationMs(text));
  });

  it.each([0, 1, 1_000, 90_000, 86_400_000, 1_500])('writes %i ms as the core does', (ms) => {
    expect(msText(ms)).toBe(formatDuration(ms));
  });
});
