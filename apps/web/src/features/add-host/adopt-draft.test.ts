import { AdoptInputSchema } from '@quorate/core/api/adopt';
import { describe, expect, it } from 'vitest';
import { readForm } from '../../components/form/form-rules';
import {
  ADOPT_FORM,
  type AdoptDraft,
  getFieldForError,
  parseDraftParams,
  toAdoptInput,
  toDraftParams,
} from './adopt-draft';

const draft: AdoptDraft = {
  url: 'https://10.0.0.12:8080',
  fingerprint: `sha256:${'ab'.repeat(32)}`,
  credential: 'qrt_api_secret',
  name: 'r2',
  force: false,
};
const validateDraft = (values: AdoptDraft) => {
  const result = readForm(ADOPT_FORM, values);
  return result.ok ? {} : result.errors;
};
const invalidFields = (overrides: Partial<AdoptDraft>) => Object.keys(validateDraft({ ...draft, ...overrides }));

describe('the form for adopting a host', () => {
  it('converts valid values to an input that the API accepts', () => {
    expect(validateDraft(draft)).toEqual({});
    expect(AdoptInputSchema.strict().parse(toAdoptInput(draft, true))).toMatchObject({
      url: draft.url,
      checkOnly: true,
      name: 'r2',
    });
    expect(
      AdoptInputSchema.strict().parse(toAdoptInput({ ...draft, name: ' ', url: ' http://127.0.0.1:8080 ' }, false)),
    ).toEqual({
      url: 'http://127.0.0.1:8080',
      credential: 'qrt_api_secret',
      force: false,
      checkOnly: false,
    });
  });

  it('reports each field that the API would reject', () => {
    expect(invalidFields({ url: 'https://h/path' })).toEqual(['url']);
    expect(invalidFields({ url: 'ftp://h' })).toEqual(['url']);
    expect(invalidFields({ fingerprint: 'sha256:12' })).toEqual(['fingerprint']);
    expect(invalidFields({ url: 'http://127.0.0.1:8080', fingerprint: '' })).toEqual([]);
    expect(invalidFields({ credential: ' ' })).toEqual(['credential']);
    expect(invalidFields({ credential: 'two words' })).toEqual(['credential']);
    expect(invalidFields({ name: '<b>' })).toEqual(['name']);
    expect(invalidFields({ name: '' })).toEqual([]);
  });

  it('restores the values from the URL, except for the credential', () => {
    const query = new URLSearchParams(toDraftParams({ ...draft, force: true }));
    expect(query.toString()).not.toContain('secret');
    expect(parseDraftParams(query)).toEqual({ ...draft, force: true, credential: '' });
  });
});

describe('getFieldForError', () => {
  it('maps each error code to the field that caused it', () =>
    expect(
      ['HOST_UNREACHABLE', 'HOST_FINGERPRINT_MISMATCH', 'HOST_CREDENTIAL_REFUSED', 'JOIN_NAME_TAKEN', 'NO_QUORUM'].map(
        getFieldForError,
      ),
    ).toEqual(['url', 'fingerprint', 'credential', 'name', null]));
});
