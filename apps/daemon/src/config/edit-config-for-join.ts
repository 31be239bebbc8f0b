// Edits the text of a configuration file so that the host joins or creates a cluster the next time it starts.

import { MemberNameSchema } from '@quorate/core/cluster/member';
import { type Document, isMap, LineCounter, parseDocument, YAMLMap } from 'yaml';
import { configInvalidError } from './config-problem';
import type { Override } from './overlay';
import { readYaml } from './yaml-source';

/** The settings that a join writes to the configuration file. */
export type JoinEdit = {
  /** The value of `etcd.name`. */
  readonly name: string;
  /** The comma-separated URLs of the cluster's replica listeners. */
  readonly cpUrl: string;
  readonly caFingerprint: string;
  /** The file that contains the join token. The token itself is never written to the configuration. */
  readonly tokenPath: string;
  /** The value of `etcd.cluster_token`. If omitted, the key is not changed. */
  readonly clusterToken?: string;
  /** The value of `etcd.peer_url`. If omitted, the key is not changed. */
  readonly peerUrl?: string;
  /** The value of `cluster_join.timeout`, such as "30s". If omitted, the key is not changed. */
  readonly timeout?: string;
  /** Extra settings from `--set`. They are written first, so the join's own keys override them. */
  readonly settings?: readonly Pick<Override, 'key' | 'value'>[];
};

/** The keys that the join writes or removes. A `--set` for one of them would have no effect at the next start. */
export const JOIN_KEYS: readonly string[] = [
  'etcd.mode',
  'etcd.name',
  'etcd.initial_cluster',
  'cluster_join.cp_url',
  'cluster_join.token',
  'cluster_join.token_path',
  'cluster_join.ca_fingerprint',
];

/**
 * Returns the configuration text with the join settings added. Comments and other keys are preserved.
 * `etcd.initial_cluster` is removed, because it belongs to bootstrap mode and is rejected in join mode.
 * @param file - The file's name, for error messages.
 * @throws AppError `CONFIG_INVALID` if the text is not a valid YAML mapping.
 */
export const editConfigForJoin = (text: string, edit: JoinEdit, file: string): string => {
  const { problems } = readYaml(text, file);
  if (problems.length > 0) throw configInvalidError(problems);
  const document = parseDocument(text, { lineCounter: new LineCounter() });
  for (const { key, value } of edit.settings ?? []) setAt(document, key, value);
  const etcd = getOrCreateGroup(document, 'etcd');
  setAll(etcd, { mode: 'join', name: edit.name, peer_url: edit.peerUrl, cluster_token: edit.clusterToken });
  etcd.delete('initial_cluster');
  const join = getOrCreateGroup(document, 'cluster_join');
  setAll(join, {
    cp_url: edit.cpUrl,
    token_path: edit.tokenPath,
    ca_fingerprint: edit.caFingerprint,
    timeout: edit.timeout,
  });
  join.delete('token');
  return document.toString({ lineWidth: 0 });
};

/**
 * Returns valid configuration text with `etcd.name` set to the first label of `hostName`, in lowercase. The text is not
 * changed if it already sets a name, or if the label is "localhost" or not a valid name.
 */
export const nameFirstHost = (text: string, hostName: string): string => {
  const name = hostName.split('.')[0]?.toLowerCase();
  const document = parseDocument(text);
  if (document.hasIn(['etcd', 'name']) || name === 'localhost' || !MemberNameSchema.safeParse(name).success)
    return text;
  setAt(document, 'etcd.name', name);
  return document.toString({ lineWidth: 0 });
};

/** Returns the mapping at a top-level key. Creates it if it is missing or empty ("etcd:" with nothing below it). */
const getOrCreateGroup = (document: Document, key: string): YAMLMap => {
  const found = document.get(key, true);
  if (isMap(found)) return found as YAMLMap;
  const group = new YAMLMap();
  document.set(key, group);
  return group;
};

/** Sets a dotted key, and creates any missing or empty parent groups. */
const setAt = (document: Document, key: string, value: unknown): void => {
  const [first = '', ...rest] = key.split('.');
  const last = rest.pop();
  if (last === undefined) {
    document.set(first, value);
    return;
  }
  let group = getOrCreateGroup(document, first);
  for (const name of rest) {
    const found: unknown = group.get(name, true);
    const next = isMap(found) ? (found as YAMLMap) : new YAMLMap();
    if (!isMap(found)) group.set(name, next);
    group = next;
  }
  group.set(last, value);
};

const setAll = (group: YAMLMap, values: Readonly<Record<string, string | undefined>>): void => {
  for (const [key, value] of Object.entries(values)) if (value !== undefined) group.set(key, value);
};
