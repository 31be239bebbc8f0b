import { describe, expect, it } from 'vitest';
import { listSecretNames, type ManifestDraft, parseDraft } from './manifest-draft';

const draft: ManifestDraft = {
  text: 'kind: VM\nmetadata:\n  project: shop',
  secrets: {},
  set: '',
  prune: true,
  project: null,
};

describe('parseDraft', () => {
  it('rejects a document of another project than the selected one, at its line', () => {
    expect(parseDraft(draft).problems).toEqual([]);
    expect(parseDraft({ ...draft, project: 'shop' }).problems).toEqual([]);
    expect(parseDraft({ ...draft, project: 'staging' }).problems).toMatchObject([{ line: 3 }]);
  });

  it('prunes only with the name of a set', () => {
    expect(parseDraft(draft).input.prune).toBe(false);
    expect(parseDraft({ ...draft, set: 'web' }).input).toMatchObject({ set: 'web', prune: true });
  });

  it('asks for each secret once, and reports a secret that is missing', () => {
    const text = 'a: !secret constructor\nb: !secret constructor\n# !secret COMMENT';
    expect(listSecretNames(text)).toEqual(['constructor']);
    expect(parseDraft({ ...draft, text }).problems).toMatchObject([{ line: 1 }, { line: 2 }]);
  });
});
