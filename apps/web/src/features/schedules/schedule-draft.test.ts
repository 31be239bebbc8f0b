import { PutScheduleInputSchema, type Schedule } from '@quorate/core/api/schedules';
import { describe, expect, it } from 'vitest';
import { readForm } from '../../components/form/form-rules';
import { draftOf, newScheduleDraft, previewTicks, type ScheduleDraft, scheduleFormRules } from './schedule-draft';

const NOW = Date.parse('2026-11-21T12:00:00.000Z');
const draft: ScheduleDraft = { ...newScheduleDraft('UTC'), name: 'nightly' };
const read = (part: Partial<ScheduleDraft>, edited: Schedule | null = null) =>
  readForm(scheduleFormRules(NOW, edited), { ...draft, ...part });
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

describe('the schedule form', () => {
  it('makes of a new draft what the API takes', () => {
    const wish = read({});
    expect(wish.ok && PutScheduleInputSchema.strict().safeParse(wish.input).success).toBe(true);
    expect(wish.ok && wish.input.timing).toEqual({ cron: '0 3 * * *', zone: 'UTC' });
    expect(wish.ok && 'ifMatch' in wish.input).toBe(false);
  });

  it('keeps of a changed schedule what the form does not show', () => {
    const wish = read(draftOf(stored, 'UTC'), stored);
    expect(wish).toEqual({
      ok: true,
      input: {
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
    expect(wish.ok && PutScheduleInputSchema.strict().safeParse(wish.input).success).toBe(true);
  });

  it.each([
    [{ name: 'Nightly' }, ['name']],
    [{ cron: '99 * * * *' }, ['cron']],
    [{ zone: 'Mars/Olympus' }, ['cron']],
    [{ way: 'every' as const, every: '10ms' }, ['every']],
    [{ way: 'every' as const, every: 'often' }, ['every']],
  ])('names what is wrong with %o', (part, fields) => {
    const wish = read(part);
    expect(wish.ok ? [] : Object.keys(wish.errors).toSorted()).toEqual(fields);
  });

  it('hands on what is wrong with the job', () => {
    const wish = read({ job: { ...draft.job, payload: '[' } });
    expect(wish.ok ? {} : Object.keys(wish.errors)).toEqual(['job.payload']);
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
    expect(previewTicks({ ...draft, cron: '0 0 30 2 *' }, NOW).problem).toBe(
      'This cron expression does not match any date.',
    );
  });
});
