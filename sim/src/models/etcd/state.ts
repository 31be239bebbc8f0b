/** The state that etcd's members replicate, and the commands of the Raft log that change it. */
import { createHash } from 'node:crypto';
import { EtcdError, STATUS, Store, type StoreData, type Txn, type TxnResult } from './store';

export type Member = {
  readonly id: bigint;
  /** Empty until the member has started. */
  readonly name: string;
  readonly peerUrl: string;
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
};

export type Command =
  | { readonly kind: 'none' }
  | { readonly kind: 'txn'; readonly txn: Txn }
  | { readonly kind: 'compact'; readonly revision: number }
  | { readonly kind: 'lease-grant'; readonly id: bigint; readonly ttlSeconds: number }
  | { readonly kind: 'lease-revoke'; readonly id: bigint }
  | { readonly kind: 'publish'; readonly id: bigint; readonly name: string; readonly clientUrls: readonly string[] }
  | { readonly kind: 'member-add'; readonly member: Member; readonly maxLearners: number }
  | { readonly kind: 'member-update'; readonly id: bigint; readonly peerUrl: string }
  | { readonly kind: 'member-promote' | 'member-remove'; readonly id: bigint };

export type StateData = {
  /** The index of the last applied entry. */
  readonly appliedIndex: number;
  readonly members: readonly Member[];
  readonly removedIds: readonly bigint[];
  readonly store: StoreData;
};

/** Derives a 64-bit ID from a text, as etcd does for members and clusters. */
export const deriveId = (text: string): bigint => createHash('sha1').update(text).digest().readBigUInt64BE();

/** Returns the members and the ID of a new cluster. `initialCluster` is a list of `name=peerUrl`. */
export const planCluster = (initialCluster: string, token: string) => {
  const members = initialCluster.split(',').map((pair): Member => {
    const [name = '', peerUrl = ''] = pair.split('=');
    return { id: deriveId(peerUrl + token), name, peerUrl, clientUrls: [], isLearner: false };
  });
  return { members, clusterId: deriveId(String(members.map(({ id }) => id).sort())) };
};

export class State {
  appliedIndex: number;
  members: readonly Member[];
  removedIds: readonly bigint[];
  readonly store: Store;

  constructor({ appliedIndex, members, removedIds, store }: StateData) {
    this.appliedIndex = appliedIndex;
    this.members = members;
    this.removedIds = removedIds;
    this.store = new Store(store);
  }

  get voters(): readonly Member[] {
    return this.members.filter(({ isLearner }) => !isLearner);
  }

  export(): StateData {
    const { appliedIndex, members, removedIds } = this;
    return { appliedIndex, members, removedIds, store: this.store.export() };
  }

  requireMember(id: bigint): Member {
    const member = this.members.find((candidate) => candidate.id === id);
    if (member === undefined) throw new EtcdError('member not found', STATUS.notFound);
    return member;
  }

  requireLearner(id: bigint): void {
    if (!this.requireMember(id).isLearner)
      throw new EtcdError('can only promote a learner member', STATUS.precondition);
  }

  /** Applies the next entry of the log. Returns the result of a transaction, or the error that rejects the command. */
  apply(command: Command): TxnResult | EtcdError | undefined {
    this.appliedIndex += 1;
    try {
      if (command.kind === 'txn') return this.store.txn(command.txn);
      this.#change(command);
    } catch (error) {
      if (error instanceof EtcdError) return error;
      throw error;
    }
    return undefined;
  }

  #change(command: Command): void {
    if (command.kind === 'compact') this.store.compact(command.revision);
    if (command.kind === 'lease-grant') this.store.grantLease(command.id, command.ttlSeconds);
    if (command.kind === 'lease-revoke') this.store.revokeLease(command.id);
    if (command.kind === 'publish') this.#update(command.id, { name: command.name, clientUrls: command.clientUrls });
    if (command.kind === 'member-add') {
      this.#requireUnusedUrl(command.member);
      if (this.members.length - this.voters.length >= command.maxLearners)
        throw new EtcdError('too many learner members in cluster', STATUS.precondition);
      this.members = [...this.members, command.member].sort((a, b) => (a.id < b.id ? -1 : 1));
    }
    if (command.kind === 'member-update') {
      this.#requireUnusedUrl(command);
      this.#update(command.id, { peerUrl: command.peerUrl });
    }
    if (command.kind === 'member-promote') {
      this.requireLearner(command.id);
      this.#update(command.id, { isLearner: false });
    }
    if (command.kind === 'member-remove') {
      const removed = this.requireMember(command.id);
      this.members = this.members.filter((member) => member !== removed);
      this.removedIds = [...this.removedIds, command.id];
    }
  }

  #requireUnusedUrl({ peerUrl }: Pick<Member, 'peerUrl'>): void {
    if (this.members.some((member) => member.peerUrl === peerUrl))
      throw new EtcdError('Peer URLs already exists', STATUS.precondition);
  }

  #update(id: bigint, changes: Partial<Member>): void {
    const changed = this.requireMember(id);
    this.members = this.members.map((member) => (member === changed ? { ...member, ...changes } : member));
  }
}
