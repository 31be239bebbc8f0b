/** A small kind of resource for tests of the generic store and of the write path. */
import { setMaxListeners } from 'node:events';
import { defineKind } from '@quorate/core/api/resources';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { silentLogger } from '@quorate/kit/logger';
import { onTestFinished } from 'vitest';
import * as z from 'zod';
import { keysForResource } from '../../store/keys';
import { createResources, ProjectRecordSchema, type ResourceDefinition } from '../resource-store';

const SpecSchema = z.strictObject({ size: z.number() });
export const itemKind = defineKind({
  kind: 'Item',
  plural: 'items',
  noun: 'item',
  command: 'item',
  scope: 'project',
  example: { name: 'a', spec: { size: 1 } },
  spec: SpecSchema,
  responseSpec: SpecSchema,
  status: { state: z.string().nullable() },
});

const ItemSchema = ProjectRecordSchema.extend({ spec: SpecSchema, zone: z.string().optional() });
type Item = z.infer<typeof ItemSchema>;

export const itemResource: ResourceDefinition<Item, { state: string }, 'zone'> & { readonly kind: typeof itemKind } = {
  kind: itemKind,
  schema: ItemSchema,
  reportSchema: z.object({ state: z.string() }),
  getIdentity: (record) => record,
  getSpec: ({ spec }) => spec,
  indexes: { zone: ({ zone }) => (zone === undefined ? [] : [zone]) },
};

/** Builds a record in the default project. */
export const buildItem = (name: string, overrides: Partial<Item> = {}): Item => ({
  v: 1,
  id: `id-${name}`,
  name,
  project: DEFAULT_PROJECT,
  createdAt: null,
  createdBy: null,
  spec: { size: 1 },
  zone: 'a',
  ...overrides,
});

/** Builds an operation that writes a record's key without the store. */
export const putRaw = (name: string, text: string): Op => ({
  kind: 'put',
  key: keysForResource(itemKind.plural).getKey(name),
  value: Buffer.from(text),
});

/** Opens a store with its own watch cache, which stops with the test. `write` commits operations unconditionally. */
export const openItemStore = (etcd: EtcdClient, overrides: Partial<EtcdClient> = {}) => {
  const stopping = new AbortController();
  const { signal } = stopping;
  setMaxListeners(0, signal);
  onTestFinished(() => stopping.abort());
  const resources = createResources({ etcd: { ...etcd, ...overrides }, background: { signal, logger: silentLogger } });
  const write = (...then: readonly Op[]) => etcd.txn({ compares: [], then });
  return { resources, store: resources.of(itemResource), signal, write };
};
