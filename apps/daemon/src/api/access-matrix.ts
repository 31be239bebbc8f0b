/**
 * Who may ask what, on every listener: docs/reference/access.md, and what `main/access.int.test.ts` tries on a real replica. Made from the routes that are
 * really registered and the declarations that they go by; a route that none of them explains makes no page.
 */
import type { AccessRule, Scope } from '@quorate/core/access/role';
import { CONSOLE_SOCKET_PATH } from '../modules/compute/consoles/router';
import { HEALTH_ROUTES } from './health-routes';
import type { Route } from './http/tcp-server';
import { REPLICA_RULES, type ReplicaRule } from './replica-access';
import { AUDIT_EXPORT_PATH } from './rest/audit-export';
import { FILE_CONTENT_PATH } from './rest/file-contents';
import { METRICS_PATH } from './rest/metrics-exposition';
import { OPENAPI_PATH } from './rest/openapi';
import { declaredProcedures, type RestOperation, restOperations } from './rest/operations';
import { SNAPSHOT_FILE_PATH, SNAPSHOT_MANIFEST_PATH } from './rest/snapshot-files';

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
  const named = [
    ...new Set(routes.filter((route) => !followsFromGet(route) && !route.url.startsWith('/trpc')).map(nameOf)),
  ];
  return named.map((route) => {
    const operation = operations.find(({ rest }) => `${rest.method} ${rest.path}` === route) ?? null;
    const asked = operation ?? operations.find(({ procedure }) => procedure === ASKS_FIRST[route]);
    if (asked !== undefined) return { route, access: asked.access, scope: asked.scope, operation };
    if (OPEN.includes(route)) return { route, access: 'open', scope: null, operation: null };
    throw new Error(`the route ${route} has no access rule`);
  });
};

export type ReplicaRow = { readonly route: string; readonly rule: ReplicaRule };

/** A row for each route of the replica listener. */
export const replicaRows = (routes: readonly Route[]): readonly ReplicaRow[] =>
  routes
    .filter(({ method }) => method !== 'HEAD')
    .map((route) => {
      if (route.asks === undefined) throw new Error(`the route ${nameOf(route)} has no access rule`);
      return { route: nameOf(route), rule: route.asks };
    });

const nameOf = ({ method, url }: Route): string => `${method} ${url.replaceAll(/:(\w+)/g, '{$1}')}`;

/** The whole page. */
export const renderAccessMatrix = (routes: {
  readonly public: readonly Route[];
  readonly replica: readonly Route[];
}): string =>
  [
    INTRODUCTION,
    '| Endpoint | Anonymous | Viewer | Operator | Admin | Scope |',
    '|---|---|---|---|---|---|',
    ...publicRows(routes.public).map(
      ({ route, access, scope }) =>
        `| \`${route}\` | ${marksOf(access).join(' | ')} | ${scope === null ? '' : `\`${scope}\``} |`,
    ),
    '',
    REPLICAS,
    '| Endpoint | Anonymous | Join token | Former member | Older generation | Node | Learner | Standby | Voter |',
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

<!-- Generated from the routes by the test apps/daemon/src/api/access-matrix.test.ts. Do not edit this file.
     Change the route's access rule and run the test with UPDATE_DOCS=1. -->

This page lists the endpoints of every listener and who can call them.

## Public listener (port 8080)

Access depends on the role of the session or API token. The same rules apply to tRPC. An API token that is restricted to scopes must also
have the scope in the last column.

In the Operator column, *setting* means that operators have access only if \`membership.admission_role\` is \`operator\`. These endpoints
add hosts to the cluster. Because root on a replica has administrator access and can read the cluster's keys, the default is \`admin\`.
`;

const REPLICAS = `## Replica listener (port 8443)

This listener serves other replicas, nodes and joining hosts. Replicas authenticate with a valid *replica* certificate from the cluster CA.

- **Former member:** a replica that was removed, or whose join was rolled back. Its certificates are revoked. It can only check its own
  status and request to rejoin. The etcd peer port (2380) rejects its connections.
- **Older generation:** a replica that missed a restore or recovery of the cluster.
- **Node:** a host that runs VMs and authenticates with a node certificate. A node can access only its own VMs and tasks.
- **Voter:** endpoints that are limited to voters also check that the certificate belongs to a voting member.

*own join* means that the caller can access only its own join operation.
`;

const socket = (): string => {
  const local = declaredProcedures().filter(({ meta }) => meta.localOnly === true);
  return `## Admin socket

Any process that can write to the socket has administrator access to all endpoints above. The socket has mode 0600, so only its owner and
root can use it. These operations are available only on the admin socket: ${local.map(({ procedure }) => `\`${procedure}\``).join(', ')}, \`GET /local/state\`,
\`POST /local/restart\` and \`POST /local/addresses\`.

## etcd

| Port | Allowed clients |
|---|---|
| 2380 | Members of this cluster and generation with a *peer* certificate that is not revoked |
| 2379 | Only the local daemon, with a client certificate that never leaves the host |
`;
};

/** HEAD anywhere, and OPTIONS at a health route, answer as GET does. */
const followsFromGet = ({ method, url }: Route): boolean =>
  method === 'HEAD' ||
  (method === 'OPTIONS' && HEALTH_ROUTES.some(({ path }) => path.replace('{code}', ':code') === url));
