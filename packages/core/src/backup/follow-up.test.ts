import { describe, expect, it } from 'vitest';
import { NEVER_FOLLOWED, OffSiteStateSchema, wentWell, wentWrong } from './follow-up';

const denied = { code: 'OBJECT_STORE_DENIED', message: 'the key is not known' };

describe('what follows a backup', () => {
  it('counts failures in a row, and keeps when it last went well', () => {
    const once = wentWrong(wentWell(10), denied, 20);
    const twice = wentWrong(once, denied, 30);
    expect(twice).toEqual({ lastSuccessAtMs: 10, lastFailure: { atMs: 30, ...denied }, failuresInRow: 2 });
    expect(wentWell(40)).toEqual({ lastSuccessAtMs: 40, lastFailure: null, failuresInRow: 0 });
  });

  it('keeps nothing of a failure but its code and its words', () => {
    const failure = Object.assign(new Error('the key is not known'), {
      code: 'OBJECT_STORE_DENIED',
      data: { secret: 'x' },
    });
    expect(wentWrong(NEVER_FOLLOWED, failure, 5).lastFailure).toEqual({ atMs: 5, ...denied });
  });

  it('is read back as it was written', () => {
    const state = { ...wentWrong(NEVER_FOLLOWED, denied, 5), place: 's3:backups' };
    expect(OffSiteStateSchema.parse(JSON.parse(JSON.stringify(state)))).toEqual(state);
  });
});
