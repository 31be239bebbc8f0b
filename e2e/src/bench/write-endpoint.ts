/** One cluster member as a benchmark client sees it. Quorate and plain etcd both implement this interface. */
export type WriteEndpoint = {
  readonly name: string;
  /** Sends one write and returns true if it was acknowledged in time. Never throws. */
  readonly write: (timeoutMs: number) => Promise<boolean>;
  readonly isLeader: () => Promise<boolean>;
  /** Sends SIGKILL and resolves when the member has exited. */
  readonly kill: () => Promise<void>;
  /** Starts the member and resolves when it serves requests again. */
  readonly restart: () => Promise<void>;
};
