/** Splits the state of a network into the parts for which a resource reports whether they are enforced. */
import type { StateEntry } from '@quorate/core/networks/network-state';
import { formatEntry, getDigest } from '@quorate/network/state/snapshot';

/** A resource, by its full name: the outbound rules of a network, a security group, or a load balancer. */
export type Subject = `${'network' | 'group' | 'balancer'}/${string}`;
type SubjectState = {
  /** Changes with the rules, and with the VMs that their selectors match. */
  readonly digest: string;
  readonly generation: number;
  /** The nodes that must enforce the rules. */
  readonly nodes: ReadonlySet<string>;
};
export type Subjects = ReadonlyMap<Subject, SubjectState>;
type Cluster = {
  /** The nodes on which each VM with a filtered NIC in the network may run. */
  readonly hosts: ReadonlyMap<string, readonly string[]>;
  readonly nodeIndexes: ReadonlyMap<string, number>;
  readonly getGeneration: (subject: Subject) => number;
};

/** Returns the subjects of one network. */
export const describeSubjects = (entries: readonly StateEntry[], cluster: Cluster): Subjects => {
  const { hosts, nodeIndexes, getGeneration } = cluster;
  const subjects = new Map<Subject, SubjectState>();
  const add = (subject: Subject, texts: readonly string[], nodes: Iterable<string>): void =>
    void subjects.set(subject, { digest: getDigest(texts), generation: getGeneration(subject), nodes: new Set(nodes) });
  const selections = new Map<string, { readonly texts: string[]; readonly nodes: Set<string>; digest?: string }>();
  const select = (key: string) => {
    const selection = selections.get(key) ?? { texts: [], nodes: new Set<string>() };
    selections.set(key, selection);
    return selection;
  };
  const digestOf = (key: string): string => {
    select(key).digest ??= getDigest(select(key).texts);
    return select(key).digest ?? '';
  };
  for (const entry of entries) {
    if (entry.type === 'backend') select(`backends/${entry.balancer}`).texts.push(formatEntry(entry));
    if (entry.type !== 'member') continue;
    for (const { texts, nodes } of entry.selectors.map(select)) {
      texts.push(entry.mac, entry.address ?? '', ...(entry.floatingAddresses ?? []));
      for (const node of hosts.get(entry.vm) ?? []) nodes.add(node);
    }
  }
  for (const entry of entries) {
    if (entry.type === 'overlay')
      add(`network/${entry.name}`, [JSON.stringify(entry.rules)], [...hosts.values()].flat());
    if (entry.type === 'group') {
      const peers = [...(entry.inbound ?? []), ...(entry.outbound ?? [])].flatMap(({ selector }) => selector ?? []);
      const matches = [...new Set([entry.selector, ...peers])].map(digestOf);
      add(`group/${entry.id}`, [formatEntry(entry), ...matches], select(entry.selector).nodes);
    }
    if (entry.type === 'balancer') {
      const serving = [...nodeIndexes].filter(([, index]) => entry.published !== null || index === entry.ownerIndex);
      const nodes = serving.map(([node]) => node);
      add(`balancer/${entry.name}`, [formatEntry(entry), digestOf(`backends/${entry.id}`)], nodes);
    }
  }
  return subjects;
};
