import { readFileSync } from 'node:fs';
import { parseManifestFiles } from '@quorate/core/manifests/parse';
import { describe, expect, it } from 'vitest';
import { buildExampleDocuments } from './example-application';

describe('buildExampleDocuments', () => {
  it('returns the documents of examples/demo.yaml for a lab of three replicas', () => {
    const text = readFileSync(new URL('../../../../../examples/demo.yaml', import.meta.url), 'utf8');
    const secrets = { find: () => undefined, describeSource: () => '' };
    const { documents } = parseManifestFiles([{ name: 'demo.yaml', text }], secrets);
    expect(buildExampleDocuments(['quorate-0', 'quorate-1', 'quorate-2'])).toEqual(documents.map(({ value }) => value));
  });

  it('names no node that a smaller lab lacks', () => {
    expect(JSON.stringify(buildExampleDocuments(['quorate-0']))).not.toContain('"node"');
  });
});
