/**
 * Creates the tRPC instance, and defines the request context, the procedure metadata and the error format. This file
 * knows nothing about HTTP. The HTTP server, the REST bridge and the admin socket (all in `api/`) each build the
 * context.
 */
import type { AccessRule, ProjectRole, RequiredScope, Scope } from '@quorate/core/access/role';
import type { Consequence } from '@quorate/core/api/consequences';
import type { AppError } from '@quorate/core/errors/app-error';
import { initTRPC } from '@trpc/server';
import type * as z from 'zod';
import type { ChangeKind } from '../budgets/service';
import type { Actor } from './actor';
import type { ProjectScope } from './project-scope';
import type { ApiServices } from './services';
import { toErrorBody } from './trpc-error';

/** Access to the session cookie of the current request. */
export type SessionCookie = {
  /** Returns the session's user, or null if the cookie is missing or invalid or the request is cross-origin. */
  readonly actor: () => Actor | null;
  /** Sets the cookie. The cookie is sent only if the call succeeds. */
  readonly set: (secret: string, maxAgeSeconds: number) => void;
  readonly clear: () => void;
};

/** The context of every procedure call. The listener that received the request builds it. */
export type ApiContext = {
  /** Null until the replica has started. Procedures fail with `STARTING` until then. */
  readonly services: ApiServices | null;
  /** Null if the caller presented no valid credentials. */
  readonly actor: Actor | null;
  /** Why the credentials were rejected, if the caller may know (`SESSION_EXPIRED`, `RATE_LIMITED`). Otherwise null. */
  readonly authError: AppError | null;
  /** Validates the credentials again during a long response. Returns the error, or null if they are still valid. */
  readonly recheck: () => AppError | null;
  readonly cookie: SessionCookie;
  /** True if the request arrived on the admin socket. */
  readonly isLocal: boolean;
  /** True for a call that another procedure makes, such as a step of a manifest. */
  readonly isInnerCall?: boolean;
  /** For a step of a manifest: the consequences of the whole manifest, which the caller has accepted. */
  readonly reviewedConsequences?: readonly Consequence[];
  /** True if the request arrived at the cluster's virtual IP. */
  readonly isAtClusterAddress?: boolean;
  /**
   * The base URL that the caller used, such as "https://n1.example:8080". Behind a reverse proxy, it can include a
   * path, such as "https://example.net/quorate".
   */
  readonly ownAddress: string;
  /** The origin of the calling web page, as reported by the browser. */
  readonly pageOrigin?: string | undefined;
  /** The User-Agent header, or an empty string if it is missing. */
  readonly agent: string;
  readonly requestId: string;
  /** The Idempotency-Key header, or null if it is missing. See `platform/idempotency/DESIGN.md`. */
  readonly idempotencyKey: string | null;
  /** The Quorate-Project header. Procedures use `ctx.projects`, which is derived from it and authorized. */
  readonly project?: string | null;
  /** The remote address, or "admin-socket". */
  readonly from: string;
  /** Aborts when the listener closes, which ends event streams. */
  readonly closing: AbortSignal;
};

/**
 * Describes a procedure's REST endpoint for the REST bridge and the OpenAPI document. Subscriptions are served as
 * server-sent events.
 */
export type RestMeta = {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  /** The path in OpenAPI syntax, such as `/v1/cluster/members/{id}`. */
  readonly path: `/v1/${string}`;
  /** Set if the last path parameter may contain slashes. */
  readonly endsWithPath?: true;
  /** Other paths of the same endpoint, with the same path parameters. */
  readonly aliases?: readonly `/v1/${string}`[];
  /** The maximum size of the request body, if the default of 64 KiB is too small. It also applies to tRPC. */
  readonly bodyLimitBytes?: number;
  /** The HTTP status of a successful response. Default: 200. */
  readonly status?: 200 | 201 | 202 | 204;
  /** One sentence in the imperative mood. */
  readonly summary: string;
  readonly tag: RestTag;
  /** For a subscription, the schema of each event. */
  readonly events?: z.ZodType;
};

/** Maps each OpenAPI tag to the scope that an API token needs for its endpoints. Null means that no scope is needed. */
export const restTags = {
  session: null,
  account: null,
  access: 'access',
  cluster: 'cluster',
  'join tokens': 'join-tokens',
  events: 'events',
  alerts: 'cluster',
  audit: 'audit',
  certificates: 'certificates',
  settings: 'settings',
  jobs: 'jobs',
  backups: 'backups',
  kv: 'kv',
  files: 'files',
  hosts: 'cluster',
  nodes: 'vms',
  'storage pools': 'vms',
  devices: 'vms',
  images: 'vms',
  networks: 'vms',
  vms: 'vms',
  'SSH keys': 'vms',
  projects: 'vms',
  // Each resource in a manifest requires the scope of its own routes.
  manifests: null,
  // Each task requires the scope of its own kind.
  tasks: null,
  diagnostics: 'cluster',
} as const satisfies Record<string, Scope | null>;
export type RestTag = keyof typeof restTags;

/** The argument of the functions in a `ProjectRule`. `input` has not been validated yet. */
export type ProjectCall = {
  readonly input: Readonly<Record<string, unknown>>;
  readonly services: ApiServices;
  readonly projects: ProjectScope;
  readonly signal: AbortSignal;
};

/**
 * Opens a procedure to callers with a project role. A procedure without `names` and `findOwner` must filter its
 * response with `ctx.projects`.
 */
export type ProjectRule = {
  /**
   * The required project role. Default: `viewer` if cluster viewers may call the procedure, and else `developer`. With
   * `cluster-only`, names are resolved, but no project role gives access.
   */
  readonly role?: ProjectRole | 'cluster-only';
  /**
   * The input fields that name a project's resource, such as `name` or `spec.vm`. The procedure receives full names, all
   * in one project. With `metadata.name`, it also receives that project in `metadata.project`.
   */
  readonly names?: readonly string[];
  /** An input field with several names, in any projects. The procedure receives distinct full names. */
  readonly nameList?: string;
  /** Set if the field `name` or `metadata.name` is the name of an image, whose full name has a different syntax. */
  readonly kind?: 'images';
  /** If true, the selected project must exist. Otherwise, a misspelled project would look like an empty one. */
  readonly requiresProject?: boolean;
  /** Returns true if a value in `names` belongs to no project. The value is then neither changed nor authorized. */
  readonly isShared?: (name: string, call: ProjectCall) => boolean | Promise<boolean>;
  /** Returns the project of the resource whose ID is in the input, or null if that resource does not exist. */
  readonly findOwner?: (call: ProjectCall) => Promise<string | null>;
  /** Describes a part of the input that requires the cluster role, such as "choosing a MAC address", or returns null. */
  readonly findRestricted?: (call: ProjectCall) => string | null | Promise<string | null>;
};

/** The metadata of a procedure. The base procedures in `procedures.ts` set `access`. Each procedure sets the rest. */
export type ProcedureMeta = {
  /** The REST endpoint. Only `localOnly` procedures may omit it. */
  readonly rest?: RestMeta;
  /** Who may call the procedure. */
  readonly access?: AccessRule;
  /** Whether project roles also give access. The default is `cluster-only`, but a compute route must declare it. */
  readonly project?: ProjectRule | 'cluster-only';
  /** The scope that a scoped API token needs. Defaults to the scope of the REST tag. See `getRequiredScope`. */
  readonly scope?: RequiredScope;
  /** If true, the procedure is available only on the admin socket. */
  readonly localOnly?: boolean;
  /**
   * If true, a same-origin session cookie is enough to authenticate. Use this only for procedures that end or renew
   * that session.
   */
  readonly acceptsCookie?: boolean;
  /**
   * Set if the mutation must work while etcd serves no requests. Like a query, it is then authorized with this replica's
   * copy of the access records, which can contain revoked credentials.
   */
  readonly trustsCachedAccess?: true;
  /** Set if the mutation handles `ctx.unconfirmedAccess`, which saves the read of the caller's access records. */
  readonly confirmsAccess?: true;
  /**
   * How a mutation is recorded:
   * - `idempotent` (default): it is audited, and a retry with the same idempotency key gets the stored response.
   * - `audit-only`: it is audited, but its response is never stored.
   * - `never`: it is not recorded, because it changes nothing that affects other users.
   */
  readonly record?: 'idempotent' | 'audit-only' | 'never';
  /** How the budgets of a project member apply to a mutation. Default: `release` for DELETE, and else `change`. */
  readonly countsAs?: ChangeKind;
  /**
   * Set if the mutation makes all its changes in one transaction, whose first write is a value that no other writer
   * produces. The mutation passes that transaction to `idempotency.deferTxn`, if present. The audit entry and the
   * response are then added to it, so the call costs one commit instead of three. If that commit conflicts, the
   * mutation runs a second time.
   */
  readonly isOneWrite?: true;
  /**
   * Set if the mutation's service commits concurrent calls in one transaction, with the records of each call's
   * `idempotency.groupMember`. Such a call writes no budget charge, so project members must have no access.
   */
  readonly isGroupCommit?: true;
  /**
   * Returns how many writes a mutation counts as in the write window (backpressure). The default is 1. A mutation that
   * may block for a long time returns 0, so that it is not counted.
   */
  readonly writes?: (rawInput: unknown) => number;
};

/** The interval between the SSE comments that keep an event stream open through proxies. */
export const SSE_PING_MS = 10_000;
/** tRPC's streams ping more often, and announce to the client after which silence their connection is dead. */
const TRPC_PING_MS = 1_500;
const SSE_CLIENT = { reconnectAfterInactivityMs: 5_000 };

/** Creates a tRPC instance whose subscriptions send a ping after `pingMs` milliseconds without an event. */
export const createTrpc = (pingMs: number) =>
  initTRPC
    .context<ApiContext>()
    .meta<ProcedureMeta>()
    .create({
      isDev: false,
      sse: { ping: { enabled: true, intervalMs: pingMs }, client: SSE_CLIENT },
      // `data.problem` is the same body that REST returns, with the code, hint, data and request ID.
      errorFormatter: ({ shape, error, ctx }) => ({
        ...shape,
        data: { ...shape.data, problem: toErrorBody(error, ctx?.requestId ?? '') },
      }),
    });

/** The tRPC instance from which all routers and procedures are built. */
export const t = createTrpc(TRPC_PING_MS);
