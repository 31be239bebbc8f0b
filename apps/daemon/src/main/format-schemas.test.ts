// Compares the schemas of all stored data with those of the frozen formats. See "Frozen formats" in STORED.md.

import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { HOST_METRICS, POOL_METRICS, VM_METRICS } from '@quorate/core/api/history-metrics';
import { filterKinds, isStoredKind, type StoredKind } from '@quorate/core/browse/kinds';
import { ConfigSchema } from '@quorate/core/config/schema';
import { DOCUMENT_SCHEMAS } from '@quorate/core/manifests/documents';
import { MIGRATIONS } from '@quorate/core/old-data/migrations';
import { beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { RESOURCE_DEFINITIONS } from '../modules/resources/definitions/resources';
import { findBreaks, type JsonSchema, toJsonSchema } from './testing/format-breaks';
import { expectCompatibleSchemas, REPOSITORY } from './testing/format-fixtures';

/** Only the key, the revision or the lease of these records has a meaning, or their value is only compared. */
const MARKER_KINDS: readonly StoredKind[] = [
  'acme/lock',
  'backups/continuous-lock',
  'backups/lock',
  'compute/allocation-guard',
  'compute/claims-open',
  'compute/nodes-alive',
  'jobs/cancels',
  'jobs/class-epoch',
  'jobs/dependents',
  'jobs/due',
  'jobs/eviction-horizon',
  'jobs/freed',
  'jobs/lanes',
  'jobs/limits',
  'join-admission',
  'kv/turns',
  'operations/last-start',
  'maintenance/defragmenting',
];
/** The versioned schemas that need no comment, because the schema of a resource or a record includes them. */
const INCLUDED_SCHEMAS = [
  'credential-rules.ts SshKeysSchema',
  'resource-store.ts ClusterRecordSchema',
  'stored-secrets.ts bmcCodec',
  'stored-secrets.ts poolCodec',
  'stored-secrets.ts repositoryCodec',
  'vm.ts VmRecordSchema',
];

/** Matches a top-level constant with its `@stored` comment, up to the next top-level statement. */
const DECLARATION = /^(?:\/\/ @stored (?<names>.+)\n)?(?:export )?const (?<constant>\w+).*(?:\n(?:[ )\]}].*)?$)*/gm;
const VERSION_FIELD = /\bv: z\.literal\(/;

const listDeclarations = () =>
  ['apps', 'packages']
    .flatMap((group) => readdirSync(join(REPOSITORY, group)).map((name) => join(REPOSITORY, group, name, 'src')))
    .flatMap((dir) => readdirSync(dir, { recursive: true, encoding: 'utf8' }).map((name) => join(dir, name)))
    .filter((file) => file.endsWith('.ts') && !/\.test\.ts$|\/testing\//.test(relative(REPOSITORY, file)))
    .flatMap((file) =>
      [...readFileSync(file, 'utf8').matchAll(DECLARATION)].map(({ 0: text, groups }) => ({
        file,
        constant: groups?.constant ?? '',
        names: groups?.names?.split(' ') ?? [],
        isVersioned: VERSION_FIELD.test(text),
      })),
    );

describe('the stored schemas', () => {
  const declarations = listDeclarations();
  const schemas: Record<string, JsonSchema> = {};
  const add = (name: string, schema: z.ZodType): void => {
    expect(schemas[name], `${name} is declared twice`).toBeUndefined();
    schemas[name] = toJsonSchema(schema);
  };

  beforeAll(async () => {
    for (const { file, constant, names } of declarations)
      for (const name of names) {
        // The constant is a schema, a lazily created schema or a codec.
        const value = (await import(/* @vite-ignore */ file))[constant];
        expect(value, `${file} must export ${constant}`).toBeDefined();
        add(name, typeof value === 'function' ? value() : (value.schema ?? value));
      }
    for (const { kind, schema, reportSchema } of RESOURCE_DEFINITIONS) {
      add(`etcd/compute/${kind.plural}`, schema);
      add(`etcd/compute/status/${kind.plural}`, reportSchema);
    }
    for (const [kind, schema] of Object.entries(DOCUMENT_SCHEMAS)) add(`manifest/${kind}`, schema);
    add('configuration', ConfigSchema);
    // The history identifies a metric by its position.
    for (const [kind, metrics] of Object.entries({ vm: VM_METRICS, host: HOST_METRICS, pool: POOL_METRICS }))
      add(
        `history/${kind}`,
        z.object(Object.fromEntries(metrics.map(({ id }, index) => [index, z.literal(id).optional()]))),
      );
  }, 120_000);

  it('accept the data of every frozen format, and are frozen themselves', () => {
    expectCompatibleSchemas('schemas.json', schemas);
  });

  it('include every kind of record that has content', () => {
    const missing = filterKinds(() => true).filter((kind) => schemas[`etcd/${kind}`] === undefined);
    expect(missing.toSorted(), 'Put "// @stored etcd/KIND" above the schema.').toEqual(MARKER_KINDS.toSorted());
  });

  it('have no kind or field that a migration would delete', () => {
    const hasField = (schema: JsonSchema | undefined, path: string): boolean =>
      path.split('.').reduce((parent, name) => parent?.properties?.[name], schema) !== undefined;
    for (const { kind, isRetired = false, removedFields = [] } of MIGRATIONS) {
      expect(isStoredKind(kind), kind).toBe(!isRetired);
      expect(removedFields.filter((path) => hasField(schemas[`etcd/${kind}`], path))).toEqual([]);
    }
    expect(hasField(schemas['etcd/compute/projects'], 'spec.budgets.vms')).toBe(true);
  });

  it('include every schema with a version field', () => {
    const missing = declarations
      .filter(({ isVersioned, names }) => isVersioned && names.length === 0)
      .map(({ file, constant }) => `${file.split('/').at(-1)} ${constant}`);
    expect(missing.toSorted(), 'Put "// @stored NAME" above the schema.').toEqual(INCLUDED_SCHEMAS.toSorted());
  });
});

describe('findBreaks', () => {
  const fields = {
    name: z.string().max(10),
    note: z.string().optional(),
    count: z.number().int().min(1).default(3),
    state: z.enum(['on', 'off']).nullable(),
    parts: z.array(
      z.discriminatedUnion('kind', [z.object({ kind: z.literal('a') }), z.object({ kind: z.literal('b') })]),
    ),
    pairs: z.record(z.string(), z.tuple([z.string(), z.number()])),
    payload: z.json(),
  };
  const compare = (next: z.ZodType) => findBreaks({ r: toJsonSchema(z.object(fields)) }, { r: toJsonSchema(next) });

  it('allows new optional fields and wider values', () => {
    const wider = {
      name: z.string().max(20).optional(),
      count: z.number().min(0).default(3),
      state: z.enum(['on', 'off', 'paused']).nullable(),
      added: z.boolean().default(false),
    };
    expect(compare(z.object({ ...fields, ...wider }))).toEqual([]);
  });

  it.each<[string, z.ZodRawShape]>([
    ['r.added: became required', { added: z.string() }],
    ['r.note: became required', { note: z.string() }],
    ['r.name: maxLength changed to 9', { name: z.string().max(9) }],
    ['r.name: pattern changed to "^a"', { name: fields.name.regex(/^a/) }],
    ['r.count: minimum changed to 2', { count: z.number().int().min(2).default(3) }],
    ['r.count: the default changed', { count: z.number().int().min(1).default(4) }],
    ['r.state: no longer accepts null', { state: z.enum(['on', 'off']) }],
    ['r.state: no longer accepts "off"', { state: z.enum(['on', 'stopped']).nullable() }],
    ['r.parts[].kind: no longer accepts "b"', { parts: z.array(z.object({ kind: z.literal('a') })) }],
    ['r.pairs.*[1]: no longer accepts number', { pairs: z.record(z.string(), z.tuple([z.string(), z.string()])) }],
  ])('reports %s', (reason, changes) => {
    expect(compare(z.object({ ...fields, ...changes }))).toEqual([reason]);
  });

  it('reports a renamed optional field, a strict object and a removed schema', () => {
    const { note, ...others } = fields;
    expect(compare(z.object({ ...others, comment: note }))).toEqual(['r.note: was removed']);
    expect(compare(z.strictObject(fields))).toEqual(['r.*: is no longer allowed']);
    expect(findBreaks({ r: {} }, {})).toEqual(['r: was removed']);
  });
});
