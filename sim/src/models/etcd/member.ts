/** A running etcd member. It connects Raft to the disk, the other members and the state, and lets leases expire. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { findVolume } from '../../kernel/files';
import { attachFiles, encodeDatabase, encodeDatabaseHead, encodeWal, type Identity, PAGE_BYTES } from './data-files';
import { type PeerFiles, startPeers } from './peers';
import { Raft, type RaftData, type RaftMessage } from './raft';
import { type Command, type Member, State, type StateData } from './state';
import { EtcdError, STATUS, type TxnResult } from './store';

export type MemberOptions = {
  readonly identity: Identity;
  /** Null for a member without files, which also runs outside a simulation. */
  readonly dataDir: string | null;
  readonly log: RaftData;
  readonly state: StateData;
  /** The members that a joining member has learned from another one. They apply until it has received the state. */
  readonly knownMembers: readonly Member[];
  readonly heartbeatMs: number;
  readonly electionMs: number;
  /** Null for a private member, which has no peers. */
  readonly peer: { readonly listenUrl: string; readonly files: PeerFiles } | null;
  /** Logs a reason and ends the process. */
  readonly exit: (message: string, status: number) => void;
};

/** A request that only the leader can answer. The answer is a number. */
type Question = { readonly kind: 'read-index' | 'renew' | 'time-to-live' | 'can-promote'; readonly id: bigint };
type PeerMessage =
  | RaftMessage
  | { readonly kind: 'question'; readonly question: Question; readonly from: bigint; readonly requestId: string }
  | { readonly kind: 'answer'; readonly answer: number; readonly requestId: string };

type Pending = { value?: TxnResult | EtcdError | number | undefined; isDone: boolean };

const LEASE_CHECK_EVERY_MS = 500;
/** etcd repeats a question to the leader at this interval (`readIndexRetryTime`). */
const QUESTION_RETRY_MS = 500;

export class RunningMember {
  readonly options: MemberOptions;
  readonly raft: Raft;
  readonly peers: ReturnType<typeof startPeers<PeerMessage>> | null;
  state: State;
  /** The bytes that the database file shows while a client reads a snapshot. */
  pinnedDatabase: Buffer | null = null;
  flushCount = 0;
  /** The number of client requests by method, and for a read also by its first key. */
  readonly requestCounts = new Map<string, number>();
  /** Called after entries were applied or a message was processed. */
  readonly observers = new Set<() => void>();
  /** Called only after entries were applied, and at each tick. A member has dozens of watches. */
  readonly streamObservers = new Set<() => void>();
  readonly #results = new Map<string, Pending>();
  /** The monotonic time at which each lease expires. Only the leader knows it. */
  readonly #leaseDeadlines = new Map<bigint, number>();
  readonly #timers: readonly NodeJS.Timeout[];
  #stored: { readonly data: RaftData; readonly entryCount: number; readonly atMs: number };
  #isBusy = false;
  #leaderTerm = 0;
  /** The applied index that `streamObservers` have seen, or null if a tick has passed since. */
  #observedIndex: number | null = null;

  constructor(options: MemberOptions) {
    const { identity, heartbeatMs, electionMs, peer } = options;
    this.options = options;
    this.state = new State(options.state);
    const restore = (state: StateData): void => {
      this.state = new State(state);
      this.#stored = this.#captureLog();
    };
    const electionTicks = electionMs / heartbeatMs;
    this.raft = new Raft({
      id: identity.memberId,
      data: options.log,
      electionTicks,
      getState: () => this.state,
      restore,
    });
    this.#stored = this.#captureLog();
    if (options.dataDir !== null) this.#attachFiles(options.dataDir);
    const onRemoved = () => options.exit('the member has been permanently removed from the cluster', 0);
    this.peers =
      peer &&
      startPeers<PeerMessage>({
        ...peer,
        identity,
        listMembers: () => (this.state.members.length > 0 ? this.state.members : options.knownMembers),
        isRemoved: (id) => this.state.removedIds.includes(id),
        onMessage: (message) => this.#receive(message),
        onRemoved,
      });
    this.observers.add(() => this.state.removedIds.includes(identity.memberId) && onRemoved());
    this.change(() => undefined);
    this.#timers = [
      setInterval(() => this.#tick(), heartbeatMs),
      setInterval(() => this.#revokeExpiredLeases(), LEASE_CHECK_EVERY_MS),
    ];
  }

  stop(): void {
    for (const timer of this.#timers) clearInterval(timer);
  }

  get databaseBytes(): number {
    return Math.ceil(this.state.store.sizeBytes / PAGE_BYTES + 8) * PAGE_BYTES;
  }

  /** Returns when this leader lets a lease expire, on its monotonic clock, or undefined if it has not decided that. */
  peekLeaseDeadline(id: bigint): number | undefined {
    return this.#leaderTerm === this.raft.data.term ? this.#leaseDeadlines.get(id) : undefined;
  }

  /** Changes Raft's state, and then stores, sends and applies whatever has resulted from that. */
  change(run: () => void): void {
    run();
    if (!this.#isBusy) void this.#process();
  }

  /** Waits until `find` returns a value other than undefined. Throws its error, or etcd's error for a timeout. */
  waitFor<T>(find: () => T | undefined, timeoutText = 'request timed out'): Promise<T> {
    return new Promise((resolve, reject) => {
      const finish = (settle: () => void): void => {
        clearTimeout(timer);
        this.observers.delete(check);
        settle();
      };
      const check = (): void => {
        try {
          const value = find();
          if (value !== undefined) finish(() => resolve(value));
        } catch (error) {
          finish(() => reject(error));
        }
      };
      // This is `ReqTimeout` of etcd's server.
      const timeoutMs = 5_000 + 2 * this.options.electionMs;
      const timer = setTimeout(() => finish(() => reject(new EtcdError(timeoutText, STATUS.unavailable))), timeoutMs);
      this.observers.add(check);
      check();
    });
  }

  /** Commits a command, and returns its result once this member has applied it. */
  async commit(command: Command): Promise<TxnResult | undefined> {
    await this.waitFor(() => this.raft.leaderId || undefined);
    const result = await this.#request((requestId) => {
      if (!this.raft.propose({ requestId, command })) throw new EtcdError('raft proposal dropped', STATUS.unavailable);
    });
    if (result instanceof EtcdError) throw result;
    return result as TxnResult | undefined;
  }

  /** Waits until this member has applied everything that was committed before the call. */
  async catchUp(): Promise<void> {
    const index = await this.askLeader({ kind: 'read-index', id: 0n });
    await this.waitFor(() => this.state.appliedIndex >= index || undefined);
  }

  async askLeader(question: Question): Promise<number> {
    const { raft } = this;
    const { term } = raft.data;
    let timer: NodeJS.Timeout | undefined;
    const ask = (requestId: string): void => {
      const message = { kind: 'question', question, from: this.options.identity.memberId, requestId } as const;
      this.#send(raft.leaderId, message);
      timer = setTimeout(ask, QUESTION_RETRY_MS, requestId);
    };
    const requireSameLeader = (): undefined => {
      if (question.kind === 'read-index' && raft.leaderId !== 0n && raft.data.term !== term)
        throw new EtcdError('leader changed', STATUS.unavailable);
    };
    return (await this.#request(ask, requireSameLeader).finally(() => clearTimeout(timer))) as number;
  }

  async #request(start: (requestId: string) => void, check = (): undefined => undefined) {
    const requestId = `${this.options.identity.memberId}/${Math.random()}/${performance.now()}`;
    const result: Pending = { isDone: false };
    this.#results.set(requestId, result);
    try {
      this.change(() => start(requestId));
      await this.waitFor(() => result.isDone || check());
      return result.value;
    } finally {
      this.#results.delete(requestId);
    }
  }

  #settle(requestId: string, value: Pending['value']): void {
    Object.assign(this.#results.get(requestId) ?? {}, { value, isDone: true });
  }

  #send(to: bigint, message: PeerMessage): void {
    if (to === this.options.identity.memberId) this.#receive(message);
    else this.peers?.send(to, message);
  }

  #receive(message: PeerMessage): void {
    this.change(() => {
      if (message.kind === 'answer') this.#settle(message.requestId, message.answer);
      else if (message.kind !== 'question') this.raft.receive(message);
      else if (this.raft.role === 'leader')
        this.#answer(message.question).then(
          (answer) => this.#send(message.from, { kind: 'answer', answer, requestId: message.requestId }),
          () => undefined,
        );
    });
    // Reads and renewals do not wait for this member's disk.
    if (this.#isBusy) this.#notify();
  }

  async #answer({ kind, id }: Question): Promise<number> {
    const { raft } = this;
    if (kind === 'can-promote') return Number(raft.getProgress(id).matchIndex >= 0.9 * raft.lastIndex);
    if (kind === 'read-index') {
      raft.broadcast();
      const { round, data } = raft;
      const { term } = data;
      return this.waitFor(() => (data.term === term && raft.isConfirmed(round) ? data.commitIndex : undefined));
    }
    const { commitIndex } = raft.data;
    await this.waitFor(() => (this.state.appliedIndex >= commitIndex && raft.isConfirmed(0)) || undefined);
    const ttlSeconds = this.state.store.leases.get(id);
    if (ttlSeconds === undefined) return kind === 'renew' ? 0 : -1;
    const remainingMs = this.#getLeaseDeadline(id) - performance.now();
    if (kind === 'time-to-live') return Math.trunc(remainingMs / 1_000) || 0;
    if (remainingMs <= 0) return this.waitFor(() => (this.state.store.leases.has(id) ? undefined : 0));
    this.#leaseDeadlines.set(id, performance.now() + 1_000 * ttlSeconds);
    return ttlSeconds;
  }

  /** A new leader restarts all leases, and adds an election timeout to each. */
  #getLeaseDeadline(id: bigint): number {
    const { leases } = this.state.store;
    if (this.#leaderTerm !== this.raft.data.term) {
      this.#leaderTerm = this.raft.data.term;
      this.#leaseDeadlines.clear();
      for (const [lease, ttlSeconds] of leases)
        this.#leaseDeadlines.set(lease, performance.now() + 1_000 * ttlSeconds + this.options.electionMs);
    }
    const deadlineMs = this.#leaseDeadlines.get(id) ?? performance.now() + 1_000 * (leases.get(id) ?? 0);
    this.#leaseDeadlines.set(id, deadlineMs);
    return deadlineMs;
  }

  #tick(): void {
    this.#observedIndex = null;
    this.change(() => this.raft.tick());
  }

  #revokeExpiredLeases(): void {
    if (this.raft.role !== 'leader') return;
    for (const id of this.state.store.leases.keys())
      if (this.#getLeaseDeadline(id) <= performance.now())
        this.change(() => this.raft.propose({ requestId: '', command: { kind: 'lease-revoke', id } }));
  }

  #captureLog() {
    return { data: { ...this.raft.data }, entryCount: this.raft.data.entries.length, atMs: Date.now() };
  }

  /** As in etcd, no message leaves while the log is being flushed. A leader with a hung disk therefore loses its role. */
  async #process(): Promise<void> {
    this.#isBusy = true;
    const { raft } = this;
    do {
      const messages = raft.outbox.splice(0);
      const { data, entryCount } = this.#stored;
      const { term, vote, entries } = raft.data;
      if (term !== data.term || vote !== data.vote || entries !== data.entries || entries.length !== entryCount)
        await this.#flush();
      for (const message of messages) this.peers?.send(message.to, message);
      this.#applyCommitted();
      this.#notify();
    } while (raft.outbox.length > 0 || raft.data.entries.length !== this.#stored.entryCount);
    this.#isBusy = false;
  }

  async #flush(): Promise<void> {
    const captured = this.#captureLog();
    const before = this.#stored;
    const volume = this.options.dataDir === null ? undefined : findVolume(this.options.dataDir);
    await (volume?.waitForFlush() ?? nextTurn());
    if (volume?.isFull) this.options.exit('failed to save Raft hard state and entries: no space left on device', 1);
    // A snapshot may have replaced the log in the meantime.
    if (this.#stored !== before || volume?.isFull) return;
    this.#stored = captured;
    this.flushCount += 1;
    if (captured.data.term === this.raft.data.term) this.raft.onStored(captured.data.baseIndex + captured.entryCount);
  }

  #applyCommitted(): void {
    const { data, entryCount } = this.#stored;
    const { raft, state } = this;
    while (state.appliedIndex < raft.data.commitIndex) {
      const index = state.appliedIndex + 1;
      const entry = raft.getEntry(index);
      const offset = index - data.baseIndex - 1;
      if (entry === undefined || offset >= entryCount || data.entries[offset]?.term !== entry.term) break;
      const { command, requestId } = entry;
      const result = state.apply(command);
      this.#settle(requestId, result);
      if (command.kind === 'lease-revoke') this.#leaseDeadlines.delete(command.id);
      if (command.kind === 'lease-grant' && raft.role === 'leader') this.#getLeaseDeadline(command.id);
    }
    if (state.appliedIndex > data.commitIndex) this.#stored.data.commitIndex = state.appliedIndex;
  }

  #notify(): void {
    for (const observer of [...this.observers]) observer();
    if (this.#observedIndex === this.state.appliedIndex) return;
    this.#observedIndex = this.state.appliedIndex;
    for (const observer of [...this.streamObservers]) observer();
  }

  #attachFiles(dataDir: string): void {
    const { identity } = this.options;
    const wal = {
      getVersion: () => `${this.flushCount}/${this.#stored.data.commitIndex}`,
      encode: () => {
        const { data, entryCount } = this.#stored;
        return encodeWal(identity, { ...data, entries: data.entries.slice(0, entryCount) });
      },
      estimateBytes: () => this.databaseBytes,
    };
    const database = {
      getVersion: () => this.pinnedDatabase ?? this.state.appliedIndex,
      encode: () => this.pinnedDatabase ?? encodeDatabase(this.state.export()),
      encodeHead: () => this.pinnedDatabase ?? encodeDatabaseHead(this.state),
      estimateBytes: () => this.databaseBytes,
    };
    attachFiles(dataDir, { wal, database }, () => this.#stored.atMs);
  }
}
