import { readFileSync, writeFileSync } from 'node:fs';
import { readEnvironment } from '@quorate/kit/environment';
import { Ajv } from 'ajv';
import { expect, it } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { runCommand } from '../testing/run-command';

const SCHEMA = new URL('../../../../docs/reference/manifest.schema.json', import.meta.url);
const EXAMPLE = new URL('../../../../examples/shop.yaml', import.meta.url);

it('docs/reference/manifest.schema.json matches "quorate export --schema" (UPDATE_DOCS=1 regenerates it)', async () => {
  const { out, err } = await runCommand(['export', '--schema']);
  expect(err).toBe('');
  if (readEnvironment().UPDATE_DOCS === '1') writeFileSync(SCHEMA, out);
  expect(readFileSync(SCHEMA, 'utf8')).toBe(out);
});

it('lets an independent validator accept the example and reject mistakes in it', () => {
  const validate = new Ajv({ formats: { uri: true }, allowUnionTypes: true }).compile(
    JSON.parse(readFileSync(SCHEMA, 'utf8')),
  );
  const countInvalid = (text: string) =>
    parseAllDocuments(text).filter((document) => !validate(document.toJS())).length;
  const example = readFileSync(EXAMPLE, 'utf8');
  expect(countInvalid(example)).toBe(0);
  expect(countInvalid(readFileSync(new URL('demo.yaml', EXAMPLE), 'utf8'))).toBe(0);
  expect(countInvalid(example.replace('memory:', 'memroy:'))).toBe(1);
  expect(countInvalid(example.replace('128MiB', 'plenty'))).toBe(1);
  expect(countInvalid(example.replace('port: 80', 'port: 80000'))).toBe(1);
  expect(countInvalid(example.replace('kind: Network', 'kind: VM'))).toBe(1);
});
