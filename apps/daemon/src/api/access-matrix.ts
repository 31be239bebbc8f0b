/**
 * Generates `docs/reference/access.md`, which lists who may call each endpoint of each listener. The rows come from the
 * registered routes and their access declarations, and generation fails if a route has none. `main/access.int.test.ts`
 * checks the same rows against a real replica.
 */
import type { AccessRule, ProjectRole, RequiredScope } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import { IMPORT_CONTENT_PATHS } from '@quorate/core/api/vm-import';
import { VM_BACKUP_CONTENT_PATH } from '../modules/vm-backups/file-restore-router';
import { CONSOLE_SOCKET_PATH, TUNNEL_SOCKET_PATH } from '../modules/vms/consoles/router';
import { HEALTH_ROUTES } from './health-routes';
import type { Route } from './http/tcp-server';
import { REPLICA_RULES, type ReplicaRule } from './replica-access';
import { AUDIT_EXPORT_PATH } from './rest/audit-export';
import { FILE_CONTENT_PATH } from './rest/file-contents';
import { METRICS_PATH } from './rest/metrics-exposition';
import { OPENAPI_PATH } from './rest/openapi';
import { type RestOperation, restOperations } from './rest/operations';
import { SNAPSHOT_FILE_PATH, SNAPSHOT_MANIFEST_PATH } from './rest/snapshot-files';
import { declaredProcedures } from './router';

/** Maps each route that is not a procedure to the procedure that the route calls to check access. */
const AUTHORIZING_PROCEDURES: Readonly<Record<string, string>> = {
  [`GET ${AUDIT_EXPORT_PATH}`]: 'audit.list',
  [`GET ${METRICS_PATH}`]: 'cluster.members',
  [`GET ${SNAPSHOT_FILE_PATH}`]: 'backups.download',
  [`GET ${SNAPSHOT_MANIFEST_PATH}`]: 'backups.download',
  [`PUT ${SNAPSHOT_FILE_PATH}`]: 'backups.upload',
  [`GET ${FILE_CONTENT_PATH}`]: 'files.get',
  [`PUT ${FILE_CONTENT_PATH}`]: 'files.upload',
  [`GET ${VM_BACKUP_CONTENT_PATH}`]: 'vmBackups.download',
  [`PUT ${IMPORT_CONTENT_PATHS.vms}`]: 'vms.importStatus',
  [`PUT ${IMPORT_CONTENT_PATHS.images}`]: 'images.importStatus',
  [`GET ${CONSOLE_SOCKET_PATH}`]: 'vms.console',
  [`GET ${TUNNEL_SOCKET_PATH}`]: 'vms.tunnel',
};
/** The routes that need no authentication. Browsers and load balancers use them, and they return no cluster data. */
const OPEN_ROUTES: readonly string[] = [
  'GET /',
  `GET ${OPENAPI_PATH}`,
  'GET /downloads/quorate',
  'GET /downloads/quorate-client.tgz',
  ...HEALTH_ROUTES.map(({ path }) => `GET ${path}`),
];

/** The access rule of one route of the public listener. */
export type PublicRow = {
  /** The method and path, such as "GET /v1/cluster". */
  readonly route: string;
  readonly access: AccessRule;
  /** The project role that also gives access, or null if only a cluster role does. */
  readonly projectRole: ProjectRole | null;
  readonly scope: RequiredScope | null;
  /** The REST operation that the route serves, or null if the route is not generated from a procedure. */
  readonly operation: RestOperation | null;
};

/**
 * Returns the access rule of each route of the public listener, except the tRPC routes.
 *
 * @throws Error if a route has no access rule.
 */
export const publicRows = (routes: readonly Route[]): readonly PublicRow[] => {
  const operations = restOperations();
  const routeNames = [
    ...new Set(routes.filter((route) => !mirrorsGetRoute(route) && !route.url.startsWith('/trpc')).map(formatRoute)),
  ];
  return routeNames.map((route) => {
    const operation = operations.find(({ rest }) => `${rest.method} ${rest.path}` === route) ?? null;
    const authorizing = operation ?? operations.find(({ procedure }) => procedure === AUTHORIZING_PROCEDURES[route]);
    // Developers can read the status of their uploads, but get no ticket for a download.
    const projectRole = route === `GET ${FILE_CONTENT_PATH}` ? null : (authorizing?.projectRole ?? null);
    if (authorizing !== undefined)
      return { route, access: authorizing.access, projectRole, scope: authorizing.scope, operation };
    if (OPEN_ROUTES.includes(route)) return { route, access: 'open', projectRole, scope: null, operation: null };
    throw new Error(`the route ${route} has no access rule`);
  });
};

/** The access rule of one route of the replica listener. */
export type ReplicaRow = { readonly route: string; readonly rule: ReplicaRule };

/**
 * Returns the access rule of each route of the replica listener.
 *
 * @throws Error if a route has no access rule.
 */
export const replicaRows = (routes: readonly Route[]): readonly ReplicaRow[] =>
  routes
    .filter(({ method }) => method !== 'HEAD')
    .map((route) => {
      if (route.accessRule === undefined) throw new Error(`the route ${formatRoute(route)} has no access rule`);
      return { route: formatRoute(route), rule: route.accessRule };
    });

const formatRoute = ({ method, url }: Route): string => `${method} ${url.replaceAll(/:(\w+)/g, '{$1}')}`;

/** Renders `docs/reference/access.md` as Markdown. */
export const renderAccessMatrix = (routes: {
  readonly public: readonly Route[];
  readonly replica: readonly Route[];
}): string =>
  [
    INTRODUCTION,
    '| Endpoint | Anonymous | Member | Viewer | Operator | Admin | Scope |',
    '|---|---|---|---|---|---|---|',
    ...publicRows(routes.public).map(
      (row) =>
        `| \`${row.route}\` | ${publicCells(row).join(' | ')} | ${row.scope === null ? '' : `\`${row.scope}\``} |`,
    ),
    '',
    REPLICA_LISTENER_SECTION,
    '| Endpoint | Anonymous | Join token | Former member | Older generation | Node | Learner | Standby | Voter |',
    '|---|---|---|---|---|---|---|---|---|',
    ...replicaRows(routes.replica).map(({ route, rule }) => `| \`${route}\` | ${replicaCells(rule).join(' | ')} |`),
    '',
    renderLocalSections(),
  ].join('\n');

const formatCell = (isAllowed: boolean): string => (isAllowed ? 'yes' : '–');

/** Returns the table cells for an anonymous caller and for each cluster role. */
const publicCells = ({ access, projectRole }: PublicRow): readonly string[] => [
  formatCell(access === 'open'),
  projectRole === null ? formatCell(roleAllows('member', access)) : `project ${projectRole}`,
  formatCell(roleAllows('viewer', access)),
  access === 'admission' ? 'setting' : formatCell(roleAllows('operator', access)),
  formatCell(true),
];

/** Returns the table cells of the replica listener, in the order of the table's header. */
const replicaCells = (rule: ReplicaRule): readonly string[] => {
  const certificateRule = REPLICA_RULES[rule];
  const isOwnJoin = rule === 'own join' || rule === 'joiner';
  return [
    formatCell(rule === 'anyone'),
    formatCell(rule === 'anyone' || rule === 'join token' || rule === 'joiner'),
    isOwnJoin ? 'own join' : formatCell(rule === 'anyone' || certificateRule?.allowRevoked === true),
    formatCell(rule === 'anyone' || certificateRule?.anyGeneration === true),
    formatCell(rule === 'anyone' || rule === 'node'),
    isOwnJoin ? 'own join' : formatCell(rule !== 'join token' && rule !== 'voter' && rule !== 'standby'),
    isOwnJoin ? 'own join' : formatCell(rule !== 'join token'),
    isOwnJoin ? 'own join' : formatCell(rule !== 'join token' && rule !== 'standby'),
  ];
};

const INTRODUCTION = `# API permissions

<!-- Generated from the routes by the test apps/daemon/src/api/access-matrix.test.ts. Do not edit this file.
     Change the route's access rule and run the test with UPDATE_DOCS=1. -->

This page lists the endpoints of every listener and who can call them.

## Public listener (port 8080)

Access depends on the role of the session or API token. The same rules apply to tRPC. An API token that is restricted to scopes must also
have the scope in the last column. \`unscoped\` means that the endpoint rejects every token with scopes.

In the Member column, *project viewer* and *project developer* name the role that the caller needs in the project of the resource. Lists
contain only the caller's projects. A cluster viewer or operator who has that project role gets the same access. A project role does
not allow the following:

- Importing an image from a URL or from a cluster file. Developers upload an image, or save a VM as an image.
- Creating or changing public images and bridge networks, and choosing the DNS servers of a network.
- Choosing a MAC address, turning off anti-spoofing, or choosing or allowing an address outside the range of a bridge network. Anti-spoofing is
  turned on for every NIC that a developer adds.

In the Operator column, *setting* means that operators have access only if \`membership.admission_role\` is \`operator\`. These endpoints
add hosts to the cluster. Because root on a replica has administrator access and can read the cluster's keys, the default is \`admin\`.
`;

const REPLICA_LISTENER_SECTION = `## Replica listener (port 8443)

This listener serves other replicas, nodes and joining hosts. Replicas authenticate with a valid *replica* certificate from the cluster CA.

- **Former member:** a replica that was removed, or whose join was rolled back. Its certificates are revoked. It can only check its own
  status and request to rejoin. The etcd peer port (2380) rejects its connections.
- **Older generation:** a replica that missed a restore or recovery of the cluster.
- **Node:** a host that runs VMs and authenticates with a node certificate. A node can access only its own VMs and tasks.
- **Voter:** endpoints that are limited to voters also check that the certificate belongs to a voting member.

*own join* means that the caller can access only its own join operation.
`;

const renderLocalSections = (): string => {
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

/** Returns true for routes that mirror a GET route: all HEAD routes, and the OPTIONS routes of health checks. */
const mirrorsGetRoute = ({ method, url }: Route): boolean =>
  method === 'HEAD' ||
  (method === 'OPTIONS' && HEALTH_ROUTES.some(({ path }) => path.replace('{code}', ':code') === url));
