import { describe, expect, it } from 'vitest';
import { INITIAL_FOLLOW_UP_STATE, OffSiteStateSchema, recordFollowUpFailure, recordFollowUpSuccess } from './follow-up';

const denied = { code: 'OBJECT_STORE_DENIED', message: 'the key is not known' };

describe('backup follow-up state', () => {
  it('counts consecutive failures and keeps the time of the last success', () => {
    const once = recordFollowUpFailure(recordFollowUpSuccess(10), denied, 20);
    const twice = recordFollowUpFailure(once, denied, 30);
    expect(twice).toEqual({ lastSuccessAtMs: 10, lastFailure: { atMs: 30, ...denied }, failuresInRow: 2 });
    expect(recordFollowUpSuccess(40)).toEqual({ lastSuccessAtMs: 40, lastFailure: null, failuresInRow: 0 });
  });

  it('does not store the extra data of an error', () => {
    const failure = Object.assign(new Error('the key is not known'), {
      code: 'OBJECT_STORE_DENIED',
      data: { secret: 'x' },
    });
    expect(recordFollowUpFailure(INITIAL_FOLLOW_UP_STATE, failure, 5).lastFailure).toEqual({ atMs: 5, ...denied });
  });

  it('survives a JSON round trip', () => {
    const state = { ...recordFollowUpFailure(INITIAL_FOLLOW_UP_STATE, denied, 5), place: 's3:backups' };
    expect(OffSiteStateSchema.parse(JSON.parse(JSON.stringify(state)))).toEqual(state);
  });
});
