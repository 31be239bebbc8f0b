import { PutScheduleInputSchema, type Schedule } from '@quorate/core/api/schedules';
import { describe, expect, it } from 'vitest';
import { readForm } from '../../components/form/form-rules';
import {
  newScheduleDraft,
  previewTicks,
  type ScheduleDraft,
  scheduleFormRules,
  toEditRequest,
  toScheduleDraft,
} from './schedule-draft';

const NOW = Date.parse('2026-11-21T12:00:00.000Z');
const draft: ScheduleDraft = { ...newScheduleDraft('UTC'), name: 'nightly' };
const parseForm = (overrides: Partial<ScheduleDraft>) => readForm(scheduleFormRules(NOW), { ...draft, ...overrides });
const stored: Schedule = {
  name: 'nightly',
  timing: { everyMs: 90_000 },
  job: {
    kind: 'mail.send',
    queue: 'mail',
    priority: 2,
    replica: 'r1',
    payload: { to: 'a@b', pin: '…' },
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

describe('schedule form', () => {
  it('converts a new draft to valid API input', () => {
    const result = parseForm({});
    expect(result.ok && PutScheduleInputSchema.strict().safeParse(result.input).success).toBe(true);
    expect(result.ok && result.input.timing).toEqual({ cron: '0 3 * * *', zone: 'UTC' });
    expect(result.ok && 'ifMatch' in result.input).toBe(false);
  });

  it('keeps the settings of an edited schedule that the form does not show', () => {
    const { toInput } = scheduleFormRules(NOW);
    const values = toScheduleDraft(stored, 'UTC');
    const edited = toInput({ ...values, job: { ...values.job, payload: '{ "to": "a@b", "pin": "1234" }' } });
    const request = toEditRequest({ initial: toInput(values), edited }, { opened: stored, current: stored });
    expect(request).toEqual({
      name: 'nightly',
      timing: { every: '90s' },
      job: {
        kind: 'mail.send',
        queue: 'mail',
        priority: 2,
        replica: 'r1',
        payload: { to: 'a@b', pin: '1234' },
        secrets: ['pin'],
        timeout: '30s',
        retry: { attempts: 3, first: '500ms', factor: 2, cap: '1m' },
      },
      missed: 'skip',
      overlap: 'skip',
      isPaused: true,
      ifMatch: '77',
    });
    expect(PutScheduleInputSchema.strict().safeParse(request).success).toBe(true);
  });

  it.each([
    [{ name: 'night/ly' }, ['name']],
    [{ cron: '99 * * * *' }, ['cron']],
    [{ zone: 'Mars/Olympus' }, ['zone']],
    [{ timingType: 'every' as const, every: '10ms' }, ['every']],
    [{ timingType: 'every' as const, every: 'often' }, ['every']],
  ])('reports the invalid field for %o', (overrides, fields) => {
    const result = parseForm(overrides);
    expect(result.ok ? [] : Object.keys(result.errors).toSorted()).toEqual(fields);
  });

  it('reports errors in the job fields', () => {
    const result = parseForm({ job: { ...draft.job, payload: '[' } });
    expect(result.ok ? {} : Object.keys(result.errors)).toEqual(['job.payload']);
  });
});

describe('previewTicks', () => {
  it('returns the next five times of a cron expression in its time zone', () => {
    const { at } = previewTicks({ ...draft, cron: '0 3 * * *', zone: 'Europe/Berlin' }, NOW);
    expect(at).toHaveLength(5);
    expect(at[0]).toBe(Date.parse('2026-11-22T02:00:00.000Z'));
  });

  it('counts an interval from now, and reports an expression that never matches', () => {
    expect(previewTicks({ ...draft, timingType: 'every', every: '1h' }, NOW).at[0]).toBe(NOW + 3_600_000);
    expect(previewTicks({ ...draft, cron: '0 0 30 2 *' }, NOW).problems.cron).toBe(
      'This cron expression does not match any date.',
    );
  });
});
