/**
 * Raft, with the extensions that etcd uses: pre-vote, a leader that steps down without a quorum, learners, read
 * indexes and leadership transfer (Ongaro, "Consensus: Bridging Theory and Practice", 2014). This class has no timers
 * and no I/O. `member.ts` calls `tick`, stores the log before it sends the messages, and applies the entries.
 */
import type { Command, State, StateData } from './state';

export type Entry = { readonly term: number; readonly requestId: string; readonly command: Command };

/** What a member must store. The first of `entries` has the index `baseIndex + 1`. */
export type RaftData = {
  term: number;
  vote: bigint;
  commitIndex: number;
  baseIndex: number;
  baseTerm: number;
  entries: Entry[];
};

type Position = { readonly index: number; readonly logTerm: number };
type Body =
  | ({ readonly kind: 'pre-vote' | 'vote'; readonly isTransfer: boolean } & Position)
  | { readonly kind: 'pre-voted' | 'voted' | 'campaign' }
  | ({
      readonly kind: 'append';
      readonly entries: readonly Entry[];
      readonly commitIndex: number;
      readonly round: number;
    } & Position)
  | { readonly kind: 'snapshot'; readonly state: StateData; readonly logTerm: number }
  | { readonly kind: 'appended'; readonly index: number; readonly isRejected: boolean; readonly round: number }
  | { readonly kind: 'propose'; readonly entry: Entry };
export type RaftMessage = Body & { readonly from: bigint; readonly to: bigint; readonly term: number };

/** What the leader knows about a member. `round` is the latest round of heartbeats that the member has answered. */
type Progress = { matchIndex: number; nextIndex: number; round: number; isActive: boolean };

type RaftOptions = {
  readonly id: bigint;
  readonly data: RaftData;
  readonly electionTicks: number;
  readonly getState: () => State;
  readonly restore: (state: StateData) => void;
};

/** The value of `--snapshot-count`. A member that is further behind receives a snapshot. */
const KEPT_ENTRIES = 1_000;

export class Raft {
  readonly data: RaftData;
  /** 0n if no leader is known. */
  leaderId = 0n;
  role: 'follower' | 'pre-candidate' | 'candidate' | 'leader' = 'follower';
  readonly outbox: RaftMessage[] = [];
  /** The number of the leader's latest round of heartbeats. */
  round = 0;
  readonly #options: RaftOptions;
  readonly #progress = new Map<bigint, Progress>();
  readonly #votes = new Set<bigint>();
  #elapsedTicks = 0;
  #timeoutTicks = 0;
  #transferTo = 0n;
  /** Membership changes are applied one at a time. */
  #lastMemberChangeIndex = 0;

  constructor(options: RaftOptions) {
    this.#options = options;
    this.data = options.data;
    this.#follow(this.data.term, 0n);
    // etcd advances the election timer at its start, so that it finds a leader sooner.
    this.#elapsedTicks = options.electionTicks - 2;
  }

  get lastIndex(): number {
    return this.data.baseIndex + this.data.entries.length;
  }

  getEntry(index: number): Entry | undefined {
    return this.data.entries[index - this.data.baseIndex - 1];
  }

  getProgress(id: bigint): Progress {
    const progress = this.#progress.get(id) ?? {
      matchIndex: 0,
      nextIndex: this.lastIndex + 1,
      round: 0,
      isActive: true,
    };
    this.#progress.set(id, progress);
    return progress;
  }

  tick(): void {
    this.#elapsedTicks += 1;
    if (this.role !== 'leader') {
      if (this.#elapsedTicks >= this.#timeoutTicks) this.#campaign('pre-vote');
      return;
    }
    this.broadcast();
    if (this.#elapsedTicks < this.#options.electionTicks) return;
    this.#elapsedTicks = 0;
    this.#transferTo = 0n;
    if (!this.#hasQuorum((id) => id === this.#options.id || this.getProgress(id).isActive))
      this.#follow(this.data.term, 0n);
    for (const progress of this.#progress.values()) progress.isActive = false;
  }

  /** Appends an entry or forwards it to the leader. Returns false if the leader drops it, because it is transferring. */
  propose(entry: Omit<Entry, 'term'>): boolean {
    if (this.role !== 'leader') {
      if (this.leaderId !== 0n) this.#send(this.leaderId, { kind: 'propose', entry: { ...entry, term: 0 } });
      return true;
    }
    if (this.#transferTo !== 0n) return false;
    const isMemberChange = entry.command.kind.startsWith('member-');
    if (isMemberChange && this.#lastMemberChangeIndex > this.#options.getState().appliedIndex) return true;
    this.data.entries.push({ ...entry, term: this.data.term });
    if (isMemberChange) this.#lastMemberChangeIndex = this.lastIndex;
    this.broadcast();
    return true;
  }

  transferLeadership(to: bigint): void {
    this.#transferTo = to;
    this.#elapsedTicks = 0;
    this.broadcast();
  }

  /** Sends new entries, or a heartbeat, to all other members. */
  broadcast(): void {
    this.round += 1;
    this.getProgress(this.#options.id).round = this.round;
    for (const { id } of this.#options.getState().members) if (id !== this.#options.id) this.#replicate(id);
  }

  /** Returns true if a quorum has confirmed this leader since a round, so that a read at `commitIndex` is linearizable. */
  isConfirmed(round: number): boolean {
    const hasCommitted = this.#getTerm(this.data.commitIndex) === this.data.term;
    return this.role === 'leader' && hasCommitted && this.#hasQuorum((id) => this.getProgress(id).round >= round);
  }

  /** Reports that this member's log is durable up to an index. */
  onStored(index: number): void {
    if (this.role === 'leader') this.#onMatch(this.#options.id, index);
    const baseIndex = this.#options.getState().appliedIndex - KEPT_ENTRIES;
    if (baseIndex < this.data.baseIndex + KEPT_ENTRIES) return;
    const entries = this.data.entries.slice(baseIndex - this.data.baseIndex);
    Object.assign(this.data, { baseTerm: this.#getTerm(baseIndex), baseIndex, entries });
  }

  receive(message: RaftMessage): void {
    const { kind, from, term } = message;
    if (message.kind === 'propose') {
      if (this.role === 'leader') this.propose(message.entry);
      return;
    }
    const isFromLeader = kind === 'append' || kind === 'snapshot';
    const trustsLeader = this.leaderId !== 0n && this.#elapsedTicks < this.#options.electionTicks;
    if ('isTransfer' in message && !message.isTransfer && trustsLeader) return;
    if (term < this.data.term) {
      // The response tells the sender about the newer term.
      if (isFromLeader || kind === 'pre-vote')
        this.#send(from, { kind: 'appended', index: 0, isRejected: true, round: 0 });
      return;
    }
    if (term > this.data.term && kind !== 'pre-vote' && kind !== 'pre-voted') this.#follow(term, 0n);
    if (isFromLeader && this.leaderId !== from) this.#follow(term, from);
    if (isFromLeader) this.#elapsedTicks = 0;
    this.#handle(message);
  }

  #handle(message: RaftMessage): void {
    const { kind, from, term } = message;
    if (message.kind === 'append') this.#append(message);
    else if (message.kind === 'snapshot') this.#install(message);
    else if (message.kind === 'appended' && this.role === 'leader') this.#onAppended(message);
    else if ('isTransfer' in message) this.#vote(message);
    else if (kind === 'campaign') this.#campaign('vote', true);
    else if (kind === 'pre-voted' && this.role === 'pre-candidate' && term === this.data.term + 1)
      this.#countVote(from);
    else if (kind === 'voted' && this.role === 'candidate') this.#countVote(from);
  }

  #send(to: bigint, body: Body, term = this.data.term): void {
    this.outbox.push({ ...body, from: this.#options.id, to, term });
  }

  #getTerm(index: number): number | undefined {
    return index === this.data.baseIndex ? this.data.baseTerm : this.getEntry(index)?.term;
  }

  #hasQuorum(isIncluded: (id: bigint) => boolean): boolean {
    const { voters } = this.#options.getState();
    return 2 * voters.filter(({ id }) => isIncluded(id)).length > voters.length;
  }

  #follow(term: number, leaderId: bigint): void {
    if (term > this.data.term) Object.assign(this.data, { term, vote: 0n });
    Object.assign(this, { role: 'follower', leaderId });
    this.#elapsedTicks = 0;
    this.#timeoutTicks = Math.floor(this.#options.electionTicks * (1 + Math.random()));
    this.#transferTo = 0n;
    this.#votes.clear();
    this.#progress.clear();
  }

  #campaign(kind: 'pre-vote' | 'vote', isTransfer = false): void {
    const { id, getState } = this.#options;
    if (!getState().voters.some((voter) => voter.id === id)) return;
    const term = this.data.term + 1;
    this.#follow(kind === 'vote' ? term : this.data.term, 0n);
    this.role = kind === 'vote' ? 'candidate' : 'pre-candidate';
    if (kind === 'vote') this.data.vote = id;
    const request = { kind, isTransfer, index: this.lastIndex, logTerm: this.#getTerm(this.lastIndex) ?? 0 };
    for (const voter of getState().voters) if (voter.id !== id) this.#send(voter.id, request, term);
    this.#countVote(id);
  }

  #vote({ kind, from, term, index, logTerm }: RaftMessage & Position): void {
    const ownTerm = this.#getTerm(this.lastIndex) ?? 0;
    const isUpToDate = logTerm > ownTerm || (logTerm === ownTerm && index >= this.lastIndex);
    const isFree = this.data.vote === from || (this.data.vote === 0n && this.leaderId === 0n) || term > this.data.term;
    if (!isUpToDate || !isFree) return;
    if (kind === 'vote') {
      this.data.vote = from;
      this.#elapsedTicks = 0;
    }
    this.#send(from, { kind: kind === 'vote' ? 'voted' : 'pre-voted' }, term);
  }

  #countVote(from: bigint): void {
    this.#votes.add(from);
    if (!this.#hasQuorum((id) => this.#votes.has(id))) return;
    if (this.role === 'pre-candidate') this.#campaign('vote');
    else {
      Object.assign(this, { role: 'leader', leaderId: this.#options.id });
      this.#elapsedTicks = 0;
      this.#lastMemberChangeIndex = this.lastIndex;
      this.propose({ requestId: '', command: { kind: 'none' } });
    }
  }

  #replicate(to: bigint): void {
    const progress = this.getProgress(to);
    const { baseIndex, entries, commitIndex } = this.data;
    const index = progress.nextIndex - 1;
    if (index < baseIndex) {
      const state = this.#options.getState().export();
      this.#send(to, { kind: 'snapshot', state, logTerm: this.#getTerm(state.appliedIndex) ?? 0 });
      progress.nextIndex = state.appliedIndex + 1;
      return;
    }
    const position = { index, logTerm: this.#getTerm(index) ?? 0 };
    this.#send(to, {
      kind: 'append',
      ...position,
      entries: entries.slice(index - baseIndex),
      commitIndex,
      round: this.round,
    });
    progress.nextIndex = this.lastIndex + 1;
  }

  #append({ from, index, logTerm, entries, commitIndex, round }: Extract<RaftMessage, { kind: 'append' }>): void {
    const { data } = this;
    if (index >= data.commitIndex && this.#getTerm(index) !== logTerm) {
      this.#send(from, { kind: 'appended', index: data.commitIndex, isRejected: true, round });
      return;
    }
    for (const [offset, entry] of entries.entries()) {
      const entryIndex = index + offset + 1;
      if (entryIndex <= data.commitIndex || this.#getTerm(entryIndex) === entry.term) continue;
      // The stored log shares the array, so a truncation must copy it.
      if (entryIndex <= this.lastIndex) data.entries = data.entries.slice(0, entryIndex - data.baseIndex - 1);
      data.entries.push(entry);
    }
    const matchIndex = index + entries.length;
    data.commitIndex = Math.max(data.commitIndex, Math.min(commitIndex, matchIndex));
    this.#send(from, { kind: 'appended', index: matchIndex, isRejected: false, round });
  }

  #install({ from, state, logTerm }: Extract<RaftMessage, { kind: 'snapshot' }>): void {
    const index = state.appliedIndex;
    if (index > this.data.commitIndex && this.#getTerm(index) !== logTerm) {
      Object.assign(this.data, { baseIndex: index, baseTerm: logTerm, commitIndex: index, entries: [] });
      this.#options.restore(state);
    }
    this.data.commitIndex = Math.max(this.data.commitIndex, index);
    this.#send(from, { kind: 'appended', index, isRejected: false, round: 0 });
  }

  #onAppended({ from, index, isRejected, round }: Extract<RaftMessage, { kind: 'appended' }>): void {
    const progress = this.getProgress(from);
    Object.assign(progress, { isActive: true, round: Math.max(progress.round, round) });
    if (isRejected) progress.nextIndex = Math.max(progress.matchIndex, index) + 1;
    else this.#onMatch(from, index);
    if (from === this.#transferTo && progress.matchIndex === this.lastIndex) this.#send(from, { kind: 'campaign' });
  }

  #onMatch(id: bigint, index: number): void {
    const progress = this.getProgress(id);
    progress.matchIndex = Math.max(progress.matchIndex, index);
    for (let candidate = this.lastIndex; candidate > this.data.commitIndex; candidate -= 1) {
      if (this.#getTerm(candidate) !== this.data.term) return;
      if (!this.#hasQuorum((voter) => this.getProgress(voter).matchIndex >= candidate)) continue;
      this.data.commitIndex = candidate;
      this.broadcast();
    }
  }
}
