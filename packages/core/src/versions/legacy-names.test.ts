import { describe, expect, it } from 'vitest';
import { CreateApiTokenInputSchema } from '../api/access';
import { MemberListSchema } from '../api/cluster';
import { JobSchema } from '../api/jobs';
import { AppError } from '../errors/app-error';
import { errorTable, isErrorCode } from '../errors/codes';
import { ProblemSchema, toProblem } from '../errors/problem';
import { EVENT_TYPES } from '../events/event';
import { HEALTH_CHECK_CODES } from '../health/codes';
import { JoinCheckSchema } from '../join/saga';
import {
  currentErrorCode,
  currentEventType,
  currentHealthCode,
  legacyErrorCode,
  legacyEventType,
  legacyHealthCode,
  withCurrentResponseNames,
  withLegacyErrorCodes,
} from './legacy-names';

describe('legacy names', () => {
  it.each([
    ['error codes', Object.keys(errorTable), legacyErrorCode, currentErrorCode, 20],
    ['health codes', HEALTH_CHECK_CODES, legacyHealthCode, currentHealthCode, 15],
    ['event types', EVENT_TYPES, legacyEventType, currentEventType, 10],
  ])('translates %s in both directions', (_kind, names: readonly string[], toLegacy, toCurrent, renamed) => {
    expect(names.map(toLegacy).map(toCurrent)).toEqual(names);
    expect(names.map(toCurrent)).toEqual(names);
    // The count drops if a table names something that no longer exists.
    expect(names.filter((name) => toLegacy(name) !== name)).toHaveLength(renamed);
  });

  it('leaves unknown names unchanged', () => {
    expect(['FROM_THE_FUTURE', 'constructor'].map(currentErrorCode)).toEqual(['FROM_THE_FUTURE', 'constructor']);
  });

  it('sends an error with its legacy code and reads it back with the current code', () => {
    const message = 'the text "code":"CLONE_SUSPENDED" is not a field';
    const sent = JSON.parse(
      withLegacyErrorCodes(JSON.stringify(toProblem(new AppError('CLONE_SUSPENDED', { message }), 'request-1'))),
    );
    expect(sent).toMatchObject({ code: 'OUTWARD_HELD', detail: message });
    expect(isErrorCode(sent.code)).toBe(false);
    expect(ProblemSchema.parse(sent).code).toBe('CLONE_SUSPENDED');
  });

  it('reads a join check from 0.3.2', () => {
    const check = { id: 'clock', side: 'cluster', verdict: 'fail', detail: '', fix: '', code: 'JOIN_CLOCK_OFF' };
    expect(JoinCheckSchema.parse(check).code).toBe('JOIN_CLOCK_SKEW');
  });

  it('reads the progress of a job from 0.3.2', () => {
    expect(JobSchema.shape.progress.parse({ percent: 40, words: 'copying' })).toEqual({
      percent: 40,
      message: 'copying',
    });
  });

  it('accepts the legacy scope for a new API token', () => {
    expect(
      CreateApiTokenInputSchema.parse({ name: 'ci', role: 'operator', scopes: ['machines', 'jobs'] }).scopes,
    ).toEqual(['vms', 'jobs']);
  });
});

describe('a response from a 0.3.2 replica', () => {
  it('is read with the current field names', () => {
    const counts = { voters: 1, needed: 1, reachable: 1, hasQuorum: true, toleranceNominal: 0, toleranceNow: 0 };
    const list = MemberListSchema.parse(
      withCurrentResponseNames({ members: [], quorum: { ...counts, words: 'no redundancy' } }),
    );
    expect(list.quorum).toEqual({ ...counts, summary: 'no redundancy' });
    expect(withCurrentResponseNames({ conditions: [], admittedBy: 'operator' })).toMatchObject({
      healthChecks: [],
      admissionRole: 'operator',
    });
  });
});
