/** The messages between a test's process and the simulator that serves its cluster. */

export type ServedOptions = {
  /** Default: 1. */
  readonly replicas?: number;
  /** Makes every replica a node, and creates the pool `shared`. Default: false. */
  readonly runsVms?: boolean;
  /** Additional settings in the configuration file of every replica, by section. */
  readonly settings?: Readonly<Record<string, object>>;
};

export type Credentials = {
  readonly administrator: { readonly name: string; readonly password: string };
  /** An API token with the admin role. */
  readonly apiToken: string;
};

/** A listener of the replica with this number. */
export type Target = { readonly replica: number; readonly listener: 'public' | 'admin' };

/** What happens on the connection with this ID. Both sides send these. */
export type Traffic = { readonly kind: 'traffic'; readonly id: number; readonly data: Buffer | 'end' | 'close' };

export type ToSimulator =
  | { readonly kind: 'install'; readonly dashboard: ReadonlyMap<string, Buffer> }
  | { readonly kind: 'start'; readonly options: ServedOptions; readonly urls: readonly string[] }
  | { readonly kind: 'stop' }
  | { readonly kind: 'connect'; readonly id: number; readonly target: Target }
  | Traffic;

export type FromSimulator =
  | { readonly kind: 'started'; readonly credentials: Credentials }
  | { readonly kind: 'failed'; readonly reason: string }
  | Traffic;
