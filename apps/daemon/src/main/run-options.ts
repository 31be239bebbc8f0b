import type { Config } from '@quorate/core/config/schema';
import type { AppError } from '@quorate/core/errors/app-error';
import type { OwnProgram } from '@quorate/host/own-program';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { LogTail } from '@quorate/kit/log-tail';
import type { Logger } from '@quorate/kit/logger';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import type { ConfigOrigin } from '../config/config-problem';
import type { ReplicaPaths } from '../config/paths';
import type { PasswordHasher } from '../modules/access/users/password-hash';
import type { Stage } from '../modules/cluster/supervisor/run-log';

/** `publicUrl`: where this replica's page is; null when that cannot be told. */
export type SetupNotice = { readonly secret: string; readonly file: string; readonly publicUrl: string | null };

/** Everything a run of a replica is given from outside. */
export type RunOptions = {
  readonly config: Config;
  readonly paths: ReplicaPaths;
  readonly logger: Logger;
  /** The end of what was logged; absent: it is not kept. */
  readonly logTail?: LogTail;
  /** The file the configuration was read from; null: there is none. */
  readonly configFile: string | null;
  /** Where each key that somebody has set was set. Absent: nobody knows. */
  readonly configSources?: Readonly<Record<string, ConfigOrigin>>;
  /** PATH, for etcd and setpriv. */
  readonly searchPath: string;
  /** From HTTP_PROXY, HTTPS_PROXY and NO_PROXY. */
  readonly proxySettings: ProxySettings;
  /** Exported dashboard; null when there is none. */
  readonly dashboardDir: string | null;
  /** Where the program of this process lies: what other hosts are given to install. */
  readonly programDir: string;
  readonly failpoint: Failpoint;
  /** The program of this process. */
  readonly program: OwnProgram;
  /** Told when a join failed and this host goes on with the data it had before. */
  readonly onJoinFailed: (error: AppError) => Promise<void>;
  /** True while a join runs that was asked of this host over its API: nobody here repeats a command, so what fails before it began is over. */
  readonly isPushed?: boolean;
  /** Hears each step of a start. */
  readonly onStep?: (stage: Stage, line: string) => void;
  /** Told once per start while set-up is still to be done and its secret lies on this host: for a terminal, never for a log. */
  readonly onSetupSecret?: (notice: SetupNotice) => void;
  /** Life of an access token, milliseconds; default ten minutes. Tests let it run out sooner. */
  readonly accessTokenMs?: number;
  /** Default: one that takes a quarter of a second of a processor for each password. Tests do not. */
  readonly hasher?: PasswordHasher;
  /** For so long there must have been no quorum before this replica may go on alone; default 20 s. Tests wait less. */
  readonly quorumLostMs?: number;
  /** Aborts when this run shall end politely. */
  readonly stop: AbortSignal;
};
