import { type Document, isMap, LineCounter, parseDocument, YAMLMap } from 'yaml';
import { configInvalid } from './config-problem';
import type { Override } from './overlay';
import { readYaml } from './yaml-source';

export type JoinEdit = {
  /** etcd.name */
  readonly name: string;
  /** Replica listeners of the cluster, joined by commas. */
  readonly cpUrl: string;
  readonly caFingerprint: string;
  /** File that holds the token. The token itself is never written into the configuration. */
  readonly tokenPath: string;
  /** etcd.cluster_token; left as it is when absent. */
  readonly clusterToken?: string;
  /** etcd.peer_url; left as it is when absent. */
  readonly peerUrl?: string;
  /** "30s"; left as it is when absent. */
  readonly timeout?: string;
  /** Dotted key → value, as read from `--set`; written before the join's own keys. */
  readonly settings?: readonly Pick<Override, 'key' | 'value'>[];
};

/** Keys that the join itself writes or removes: a setting of one of them would not be what is read at the next start. */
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
 * The text of a configuration file, changed so that the next start joins a cluster. Comments and all other keys stay.
 * etcd.initial_cluster goes: it belongs to mode bootstrap and would be refused beside mode join.
 *
 * @param file Name of the file, for messages.
 * @throws AppError CONFIG_INVALID when the text is not a valid YAML mapping.
 */
export const editConfigForJoin = (text: string, edit: JoinEdit, file: string): string => {
  const { problems } = readYaml(text, file);
  if (problems.length > 0) throw configInvalid(problems);
  const document = parseDocument(text, { lineCounter: new LineCounter() });
  for (const { key, value } of edit.settings ?? []) setAt(document, key, value);
  const etcd = groupOf(document, 'etcd');
  setAll(etcd, { mode: 'join', name: edit.name, peer_url: edit.peerUrl, cluster_token: edit.clusterToken });
  etcd.delete('initial_cluster');
  const join = groupOf(document, 'cluster_join');
  setAll(join, {
    cp_url: edit.cpUrl,
    token_path: edit.tokenPath,
    ca_fingerprint: edit.caFingerprint,
    timeout: edit.timeout,
  });
  join.delete('token');
  return document.toString({ lineWidth: 0 });
};

/** The mapping at a top-level key; made when it is missing or empty ("etcd:" with nothing below it). */
const groupOf = (document: Document, key: string): YAMLMap => {
  const found = document.get(key, true);
  if (isMap(found)) return found as YAMLMap;
  const group = new YAMLMap();
  document.set(key, group);
  return group;
};

/** Sets a dotted key; groups on the way that are missing or empty are made. */
const setAt = (document: Document, key: string, value: unknown): void => {
  const [first = '', ...rest] = key.split('.');
  const last = rest.pop();
  if (last === undefined) {
    document.set(first, value);
    return;
  }
  let group = groupOf(document, first);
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
