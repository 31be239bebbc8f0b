/**
 * Who may ask what, on every listener: docs/reference/access.md, and what `main/access.int.test.ts` tries on a real replica. Made from the routes that are
 * really registered and the declarations that they go by; a route that none of them explains makes no page.
 */
import type { AccessRule, Scope } from '@quorate/core/access/role';
import { HEALTH_ROUTES } from './health-routes';
import type { Route } from './http/tcp-server';
import { REPLICA_RULES, type ReplicaRule } from './replica-access';
import { AUDIT_EXPORT_PATH } from './rest/audit-export';
import { FILE_CONTENT_PATH } from './rest/file-contents';
import { METRICS_PATH } from './rest/metrics-exposition';
import { OPENAPI_PATH } from './rest/openapi';
import { declaredProcedures, type RestOperation, restOperations } from './rest/operations';
import { SNAPSHOT_FILE_PATH, SNAPSHOT_MANIFEST_PATH } from './rest/snapshot-files';
import { CONSOLE_SOCKET_PATH } from './trpc/vm-console';

/** What answers in another form than a procedure's, and the procedure that says who may have it. */
const ASKS_FIRST: Readonly<Record<string, string>> = {
  [`GET ${AUDIT_EXPORT_PATH}`]: 'audit.list',
  [`GET ${METRICS_PATH}`]: 'metrics.history',
  [`GET ${SNAPSHOT_FILE_PATH}`]: 'backups.download',
  [`GET ${SNAPSHOT_MANIFEST_PATH}`]: 'backups.download',
  [`PUT ${SNAPSHOT_FILE_PATH}`]: 'backups.upload',
  [`GET ${FILE_CONTENT_PATH}`]: 'files.get',
  [`PUT ${FILE_CONTENT_PATH}`]: 'files.upload',
  [`GET ${CONSOLE_SOCKET_PATH}`]: 'vms.console',
};
/** For everybody: what a browser and a load balancer need, and nothing of the cluster. */
const OPEN: readonly string[] = ['GET /', `GET ${OPENAPI_PATH}`, ...HEALTH_ROUTES.map(({ path }) => `GET ${path}`)];

export type PublicRow = {
  /** "GET /v1/cluster". */
  readonly route: string;
  readonly access: AccessRule;
  readonly scope: Scope | null;
  /** Null: none is behind it. */
  readonly operation: RestOperation | null;
};

/** A row for each route of the public listener. Throws for one that nothing explains. */
export const publicRows = (routes: readonly Route[]): readonly PublicRow[] => {
  const operations = restOperations();
  const named = [...new Set(routes.filter((route) => !followsFromGet(route) && !route.url.startsWith('/trpc')).map(nameOf))];
  return named.map((route) => {
    const operation = operations.find(({ rest }) => `${rest.method} ${rest.path}` === route) ?? null;
    const asked = operation ?? operations.find(({ procedure }) => procedure === ASKS_FIRST[route]);
    if (asked !== undefined) return { route, access: asked.access, scope: asked.scope, operation };
    if (OPEN.includes(route)) return { route, access: 'open', scope: null, operation: null };
    throw new Error(`nothing says who may ask ${route}`);
  });
};

export type ReplicaRow = { readonly route: string; readonly rule: ReplicaRule };

/** A row for each route of the replica listener. */
export const replicaRows = (routes: readonly Route[]): readonly ReplicaRow[] =>
  routes
    .filter(({ method }) => method !== 'HEAD')
    .map((route) => {
      if (route.asks === undefined) throw new Error(`${nameOf(route)} does not say who may ask`);
      return { route: nameOf(route), rule: route.asks };
    });

const nameOf = ({ method, url }: Route): string => `${method} ${url.replaceAll(/:(\w+)/g, '{$1}')}`;

/** The whole page. */
export const renderAccessMatrix = (routes: { readonly public: readonly Route[]; readonly replica: readonly Route[] }): string =>
  [
    INTRODUCTION,
    '| Call | Without | Viewer | Operator | Admin | Scope |',
    '|---|---|---|---|---|---|',
    ...publicRows(routes.public).map(
      ({ route, access, scope }) => `| \`${route}\` | ${marksOf(access).join(' | ')} | ${scope === null ? '' : `\`${scope}\``} |`,
    ),
    '',
    REPLICAS,
    '| Route | Without | Join token | Former member | Older generation | Node | Learner | Standby | Voter |',
    '|---|---|---|---|---|---|---|---|---|',
    ...replicaRows(routes.replica).map(({ route, rule }) => `| \`${route}\` | ${replicaMarksOf(rule).join(' | ')} |`),
    '',
    socket(),
  ].join('\n');

const mark = (isAllowed: boolean): string => (isAllowed ? 'yes' : '–');

const marksOf = (access: AccessRule): readonly string[] => {
  const least = { open: 0, self: 1, viewer: 1, operator: 2, admission: 3, admin: 3 }[access];
  return [0, 1, 2, 3].map((rung) => (access === 'admission' && rung === 2 ? 'setting' : mark(rung >= least)));
};

const replicaMarksOf = (rule: ReplicaRule): readonly string[] => {
  const certificate = REPLICA_RULES[rule];
  const isOwnJoin = rule === 'own join' || rule === 'joiner';
  return [
    mark(rule === 'anyone'),
    mark(rule === 'anyone' || rule === 'join token' || rule === 'joiner'),
    isOwnJoin ? 'own join' : mark(rule === 'anyone' || certificate?.evenEnded === true),
    mark(rule === 'anyone' || certificate?.anyGeneration === true),
    mark(rule === 'anyone' || rule === 'node'),
    isOwnJoin ? 'own join' : mark(rule !== 'join token' && rule !== 'voter' && rule !== 'standby'),
    isOwnJoin ? 'own join' : mark(rule !== 'join token'),
    isOwnJoin ? 'own join' : mark(rule !== 'join token' && rule !== 'standby'),
  ];
};

const INTRODUCTION = `# API permissions

<!-- Generated from the routes by the test apps/daemon/src/api/access-matrix.test.ts. Do not edit: change what a route declares, and run it with
     UPDATE_DOCS=1. -->

Every route of every listener, and who is let through. A test tries all of this on a running replica, with the certificate of a removed member too.

## Public listener (port 8080)

By the role of the session or API token; the same over tRPC. An API token that is narrowed to scopes needs the one that is named as well.
*setting*: operators may where \`membership.admission_role\` is \`operator\`. These calls let a host into the cluster, and root on such a host is an administrator
and holds the keys of the cluster; so by default only administrators make them.
`;

const REPLICAS = `## Replica listener (port 8443)

For other replicas and joining hosts, by certificate: one of kind *replica*, signed by the CA of this cluster and valid now. *Former member*: its member was
removed or its join undone, and its certificates ended with that; it may still hear that it was, and ask to come back. etcd's own port (2380) takes no
connection of it at all. *Voter*: such a route also looks whether the certificate's member is one. *Node*: a host that runs machines, by its own certificate; over
its link it may ask about nothing but its own work.
`;

const socket = (): string => {
  const local = declaredProcedures().filter(({ meta }) => meta.localOnly === true);
  return `## Admin socket

Whoever may write to the file (mode 0600: its owner and root) is an administrator, for every call above and for ${local.map(({ procedure }) => `\`${procedure}\``).join(', ')},
\`GET /local/state\`, \`POST /local/restart\` and \`POST /local/addresses\`, which nothing else serves.

## etcd

| Port | Who |
|---|---|
| 2380 | members of this cluster and generation, by a certificate of kind *peer* that has not ended |
| 2379 | the daemon of the same host alone, by a certificate that never leaves it |
`;
};

/** HEAD anywhere, and OPTIONS at a health route, answer as GET does. */
const followsFromGet = ({ method, url }: Route): boolean =>
  method === 'HEAD' || (method === 'OPTIONS' && HEALTH_ROUTES.some(({ path }) => path.replace('{code}', ':code') === url));
