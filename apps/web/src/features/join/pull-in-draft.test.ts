import { PullInInputSchema } from '@quorate/core/api/push-join';
import { describe, expect, it } from 'vitest';
import { readForm } from '../../components/form/form-rules';
import { draftFrom, fieldOf, inputOf, PULL_IN_FORM, type PullInDraft, queryOf } from './pull-in-draft';

const draft: PullInDraft = {
  url: 'https://10.0.0.12:8080',
  fingerprint: `sha256:${'ab'.repeat(32)}`,
  credential: 'qrt_api_secret',
  name: 'r2',
  force: false,
};
const draftProblems = (values: PullInDraft) => {
  const result = readForm(PULL_IN_FORM, values);
  return result.ok ? {} : result.errors;
};
const wrong = (part: Partial<PullInDraft>) => Object.keys(draftProblems({ ...draft, ...part }));

describe('the draft of a pull', () => {
  it('is what the daemon takes when nothing is wrong with it', () => {
    expect(draftProblems(draft)).toEqual({});
    expect(PullInInputSchema.strict().parse(inputOf(draft, true))).toMatchObject({
      url: draft.url,
      checkOnly: true,
      name: 'r2',
    });
    expect(
      PullInInputSchema.strict().parse(inputOf({ ...draft, name: ' ', url: ' http://127.0.0.1:8080 ' }, false)),
    ).toEqual({
      url: 'http://127.0.0.1:8080',
      credential: 'qrt_api_secret',
      force: false,
      checkOnly: false,
    });
  });

  it('names each field that the daemon would refuse', () => {
    expect(wrong({ url: 'https://h/path' })).toEqual(['url']);
    expect(wrong({ url: 'ftp://h' })).toEqual(['url']);
    expect(wrong({ fingerprint: 'sha256:12' })).toEqual(['fingerprint']);
    expect(wrong({ url: 'http://127.0.0.1:8080', fingerprint: '' })).toEqual([]);
    expect(wrong({ credential: ' ' })).toEqual(['credential']);
    expect(wrong({ credential: 'two words' })).toEqual(['credential']);
    expect(wrong({ name: '<b>' })).toEqual(['name']);
    expect(wrong({ name: '' })).toEqual([]);
  });

  it('comes back from the address, all but its secret', () => {
    const query = new URLSearchParams(queryOf({ ...draft, force: true }));
    expect(query.toString()).not.toContain('secret');
    expect(draftFrom(query)).toEqual({ ...draft, force: true, credential: '' });
  });
});

describe('an error', () => {
  it('is said at the field that it is about', () =>
    expect(
      ['HOST_UNREACHABLE', 'HOST_FINGERPRINT_MISMATCH', 'HOST_CREDENTIAL_REFUSED', 'JOIN_NAME_TAKEN', 'NO_QUORUM'].map(
        fieldOf,
      ),
    ).toEqual(['url', 'fingerprint', 'credential', 'name', null]));
});
