import type { ConfigOptions } from './options';

export type JoinOptions = ConfigOptions & {
  readonly cpUrl?: string;
  readonly token?: string;
  readonly tokenPath?: string;
  readonly caFingerprint?: string;
  readonly name?: string;
  readonly invite?: string;
  readonly tokenDest?: string;
  readonly timeout?: string;
  /** How long to follow the join, as a duration such as "15m". */
  readonly wait: string;
  /** commander turns --no-restart into restart: false. */
  readonly restart: boolean;
  /** commander turns --no-vms into vms: false. */
  readonly vms?: boolean;
  readonly witness?: boolean;
  readonly force?: boolean;
  readonly checkOnly?: boolean;
  readonly json?: boolean;
};

/** The cluster's URLs and the credentials with which this host joins. */
export type Ticket = {
  readonly urls: readonly string[];
  readonly caFingerprint: string;
  readonly token: string;
  readonly tokenFile: string | null;
  readonly clusterToken?: string;
};
