/** Splits the state of a network into the parts for which a resource reports whether they are enforced. */
import type { StateEntry } from '@quorate/core/networks/network-state';
import { formatEntry, getDigest } from '@quorate/network/state/snapshot';
import type { VmTotals } from './vm-totals';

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
  readonly totals: VmTotals;
  readonly nodeIndexes: ReadonlyMap<string, number>;
  readonly getGeneration: (subject: Subject) => number;
};

/** Returns the subjects of one network. `entries` has its overlay, groups and load balancers. */
export const describeSubjects = (entries: readonly StateEntry[], cluster: Cluster): Subjects => {
  const { totals, nodeIndexes, getGeneration } = cluster;
  const subjects = new Map<Subject, SubjectState>();
  const add = (subject: Subject, texts: readonly string[], nodes: Iterable<string>): void =>
    void subjects.set(subject, { digest: getDigest(texts), generation: getGeneration(subject), nodes: new Set(nodes) });
  for (const entry of entries) {
    if (entry.type === 'overlay') add(`network/${entry.name}`, [JSON.stringify(entry.rules)], totals.listHosts());
    if (entry.type === 'group') {
      const peers = [...(entry.inbound ?? []), ...(entry.outbound ?? [])].flatMap(({ selector }) => selector ?? []);
      const matches = [...new Set([entry.selector, ...peers])].map(totals.getSelectorDigest);
      add(`group/${entry.id}`, [formatEntry(entry), ...matches], totals.listSelectedHosts(entry.selector));
    }
    if (entry.type === 'balancer') {
      const serving = [...nodeIndexes].filter(([, index]) => entry.published !== null || index === entry.ownerIndex);
      const nodes = serving.map(([node]) => node);
      add(`balancer/${entry.name}`, [formatEntry(entry), totals.getBackendsDigest(entry.id)], nodes);
    }
  }
  return subjects;
};
