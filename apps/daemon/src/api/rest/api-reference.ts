/** docs/reference/api.md from the declarations that make the routes; a test keeps the page equal to it. */
import { z } from 'zod';
import { HEALTH_ROUTES } from '../health-routes';
import { accessWords, type RestOperation, restOperations } from './operations';

/** The whole page. */
export const renderApiReference = (): string => [INTRODUCTION, calls(), operations(), health(), CLOSING].join('\n');

const INTRODUCTION = `# API reference

<!-- Generated from the procedures below apps/daemon/src/api/trpc by the test apps/daemon/src/api/rest/api-reference.test.ts. Do not edit:
     change them, or api-reference.ts beside the test, and run it with UPDATE_DOCS=1. -->

Every replica serves the same API on its public listener (port 8080 by default): REST below \`/v1\` and tRPC v11 below \`/trpc\`. Both are made
from the same procedures, so they take, check, refuse and answer the same. The OpenAPI 3.1 document of what is really served is at
\`/openapi.json\`; the forms of all answers are there.

- **Credentials.** \`authorization: Bearer …\` with an API token (\`qrt_api_…\`) or the access token of a session (\`qrt_access_…\`, ten minutes). The session
  cookie is taken by \`POST /v1/session/refresh\` and \`POST /v1/session/end\` alone, from its own origin. After 20 wrong secrets within a minute an address
  gets 429; a right one always passes. While there are no users, calls answer \`SETUP_NEEDED\`.
- **Roles.** Each call names the role it needs: \`viewer\` reads, \`operator\` runs the cluster, \`admin\` also lets hosts in and grants access; each may do all that those
  before it may. \`admission\` is for administrators, and for operators where \`membership.admission_role\` says so. \`self\` is for every signed-in caller, \`open\` for everybody. An API token may be narrowed to scopes, the nouns that calls are grouped by. What is
  not allowed answers 403 and names the role or scope in \`data\`.
- **Browsers.** Pages of the cluster's own replicas (their advertised public URLs) may call every replica; requests that change something on behalf of any
  other site are refused with \`CROSS_SITE\`.
- **Once.** A change with \`Idempotency-Key\` (1 to 128 printable characters) happens once, however often and on whichever replica it is repeated; the repeat
  gets the first answer. Only what is open to everybody (signing in, set-up) is done each time: it answers with a session of its own.
- **Versions.** An answer with one record that can be edited carries its \`ETag\`. A change with \`If-Match\` is refused with 412 \`STALE_EDIT\` when somebody
  else changed the record meanwhile.
- **Pages.** Lists take \`limit\` and \`cursor\` and answer \`nextCursor\`, null on the last page. Where they take \`search\`, \`total\` says how many fit (of keys \`count\`; jobs are not counted).
- **Strict.** Unknown keys, repeated parameters and values of another type are refused with 400; nothing is coerced: \`force=1\` is not \`true\`. Bodies are
  JSON (else 415) of at most 64 KiB (else 413) where a call does not say more. \`GET\` and \`DELETE\` take their input in the query, \`POST\`,
  \`PUT\` and \`PATCH\` in the body, \`DELETE\` in either.
- **Errors** are \`application/problem+json\` (RFC 9457) with \`code\` (stable; see [errors](errors.md)), \`detail\`, \`hint\` (what to do), \`data\` and
  \`requestId\`. Over tRPC the same document is in \`error.data.problem\`.
- **Request ids.** Each answer carries \`x-request-id\`; one that came with the request (8 to 64 letters, digits, ".", "_", "-") is kept. The daemon logs it.
- **Event streams** are server-sent events. Each begins with the present state, so a client that reconnects misses nothing that still holds; a comment
  or event comes at least every 10 s. \`Last-Event-ID\` resumes \`/v1/events/watch\` on any replica. Who is signed out is told nothing more. Over REST the last event before an end that was not asked for is named \`problem\`.
- **While a replica starts** it answers every call with 503 \`STARTING\`, while it stops with 503 \`STOPPING\`: ask another one.
- **Limits.** 12,000 requests a minute from one address without valid credentials. 429 comes with \`retry-after\`.
`;

const calls = (): string => {
  const rows = restOperations().map(
    ({ rest, procedure, access, aliasOf }) =>
      `| \`${rest.method} ${rest.path}\` | \`${procedure}\` | ${access} | ${aliasOf === null ? rest.summary : `The same as \`${rest.method} ${aliasOf}\``} |`,
  );
  return ['## Calls', '', '| REST | tRPC | For | Purpose |', '|---|---|---|---|', ...rows, ''].join('\n');
};

const operations = (): string =>
  restOperations()
    .filter(({ aliasOf }) => aliasOf === null)
    .map(operationSection)
    .join('\n');

const operationSection = (operation: RestOperation): string => {
  const { rest, type } = operation;
  const answer = type === 'subscription' ? 'an event stream' : `${rest.status} and a JSON object`;
  return [
    `### ${rest.method} ${rest.path}`,
    '',
    `${rest.summary}. Answers ${answer}. ${accessWords(operation)}${aliasWords(operation)}${bodyWords(operation)}`,
    '',
    ...inputTable(operation),
    '```sh',
    example(operation),
    '```',
    '',
  ].join('\n');
};

const aliasWords = ({ rest }: RestOperation): string =>
  (rest.aliases ?? []).length === 0 ? '' : ` Also at ${(rest.aliases ?? []).map((path) => `\`${rest.method} ${path}\``).join(', ')}.`;

const bodyWords = ({ rest }: RestOperation): string =>
  rest.bodyLimitBytes === undefined ? '' : ` Its body may have up to ${Math.floor(rest.bodyLimitBytes / 1024)} KiB.`;

const inputTable = ({ input, pathParams, rest }: RestOperation): readonly string[] => {
  if (input === null) return [];
  const { properties = {}, required = [] } = z.toJSONSchema(input, { io: 'input', unrepresentable: 'any' });
  const rows = Object.entries(properties).map(([name, schema]) => {
    const where = pathParams.includes(name) ? 'path' : { GET: 'query', POST: 'body', PUT: 'body', PATCH: 'body', DELETE: 'query or body' }[rest.method];
    const meaning = typeof schema === 'object' ? (schema.description ?? '') : '';
    return `| \`${name}\` | ${where} | ${typeWords(schema)} | ${required.includes(name) ? 'yes' : defaultWords(schema)} | ${meaning} |`;
  });
  return ['| Input | Where | Type | Required | Meaning |', '|---|---|---|---|---|', ...rows, ''];
};

type Schema = z.core.JSONSchema._JSONSchema;

const typeWords = (schema: Schema): string => {
  if (typeof schema === 'boolean') return 'anything';
  if (schema.const !== undefined) return `\`${JSON.stringify(schema.const)}\``;
  const forms = schema.anyOf ?? schema.oneOf;
  if (forms !== undefined) return [...new Set(forms.map(typeWords))].join(' or ');
  switch (schema.type) {
    case 'integer':
      return `whole number, ${schema.minimum} to ${schema.maximum}`;
    case 'array':
      return `list of ${schema.items === undefined || Array.isArray(schema.items) ? 'anything' : listed(schema.items)}, at most ${schema.maxItems}`;
    case 'boolean':
      return '`true` or `false`';
    case 'string':
      return schema.pattern === undefined ? 'text' : `text, \`${schema.pattern}\``;
    case undefined:
      return 'any JSON';
    default:
      return String(schema.type);
  }
};

const listed = (schema: Schema): string => (typeof schema === 'object' && schema.type === 'object' ? 'objects' : 'text');

const defaultWords = (schema: Schema): string =>
  typeof schema === 'object' && schema.default !== undefined ? `no: \`${JSON.stringify(schema.default)}\`` : 'no';

const SNAPSHOT = 'quorate-20260606T031500Z.db';
const HEX_ID = '8e9e05c52164694d';

const EXAMPLE_BODIES: Readonly<Record<string, string>> = {
  'cluster.simulate': '{"down":["quorate-1"],"links":["quorate-0-quorate-2"]}',
  'cluster.setMember': '{"leadership":"preferred"}',
  'cluster.beginMaintenance': '{"for":"2h","reason":"new memory"}',
  'joinTokens.create': '{"kind":"cluster","ttl":"15m"}',
  'session.setup': '{"secret":"qrt_setup_…","userName":"ada","password":"…"}',
  'session.signIn': '{"userName":"ada","password":"…"}',
  'session.transfer': '{"code":"qrt_handover_…"}',
  'session.end': '{"everywhere":true}',
  'session.oidcFinish': '{"callbackUrl":"https://10.0.0.10:8080/sign-in?code=…&state=…","ticket":"qs1.…"}',
  'session.passkeyFinish': '{"proof":{"ticket":"qs1.…","credentialId":"AQ","clientData":"AQ","authenticatorData":"AQ","signature":"AQ","userHandle":"AQ"}}',
  'account.passkeys.begin': '{"password":"…"}',
  'account.passkeys.add': '{"name":"laptop","made":{"ticket":"qs1.…","credentialId":"AQ","clientData":"AQ","attestation":"AQ"}}',
  'account.passkeys.rename': '{"name":"old laptop"}',
  'account.passkeys.remove': '{"password":"…"}',
  'account.changePassword': '{"current":"…","next":"…"}',
  'account.enableTwoFactor': '{"password":"…"}',
  'account.confirmTwoFactor': '{"code":"123456"}',
  'account.disableTwoFactor': '{"password":"…"}',
  'account.newRecoveryCodes': '{"password":"…"}',
  'account.beginIdentityLink': '{"password":"…"}',
  'account.confirmIdentityLink': '{"callbackUrl":"https://10.0.0.10:8080/sign-in?code=…&state=…","ticket":"qs1.…"}',
  'account.removeIdentityLink': '{"password":"…"}',
  'access.users.create': '{"userName":"grace","role":"operator"}',
  'access.users.update': '{"role":"viewer"}',
  'jobs.enqueue': '{"kind":"http.request","payload":{"url":"https://example.net/hook"}}',
  'jobs.enqueueMany': '{"jobs":[{"kind":"http.request","payload":{"url":"https://example.net/hook"}}]}',
  'schedules.put': '{"timing":{"cron":"0 3 * * *"},"job":{"kind":"http.request","payload":{"url":"https://example.net/hook"}}}',
  'workers.register': '{"name":"mailer-1"}',
  'workers.claim': '{"kinds":["mail.send"]}',
  'workers.complete': '{"fence":"4711","result":"sent"}',
  'workers.fail': '{"fence":"4711","error":{"code":"MAIL_REFUSED","message":"no such mailbox"}}',
  'workers.release': '{"fence":"4711"}',
  'workers.progress': '{"fence":"4711","percent":50}',
  'access.tokens.create': '{"name":"backup script","role":"operator","scopes":["backups"],"ttl":"30d"}',
  'cluster.addReplica': `{"url":"https://10.0.0.12:8080","credential":"qrt_api_…","hostCaFingerprint":"sha256:…","checkOnly":true}`,
  'host.join': '{"cpUrls":["https://10.0.0.11:8443"],"token":"qrt_join_…","caFingerprint":"sha256:…"}',
  'ca.start': '{"confirm":"sha256:…"}',
  'upgrade.uploadPackage': '{"archive":"H4sI…"}',
  'upgrade.start': '{"confirm":"etcd 3.6.17"}',
  'queues.change': '{"cluster":10,"replica":4}',
  'backups.policy.set':
    '{"enabled":true,"interval":"6h","retention":7,"keep_hourly":0,"keep_daily":14,"keep_weekly":0,"keep_monthly":0,"each":false,"copies":true,"target_age":"24h","compression":"gzip","encryption":"none","rate_limit":0}',
  'alerts.putChannel': '{"kind":"webhook","url":"https://example.net/alerts"}',
  'alerts.mute': '{"for":"2h","reason":"the backup disk is being replaced"}',
  'vms.create': '{"name":"web1","image":"tiny","memoryBytes":268435456}',
  'vmBackups.create': '{"vm":"web1"}',
  'vmBackups.restore': '{"as":"web1-again"}',
  'vms.clone': '{"as":"web2"}',
  'vms.edit': '{"cpus":2}',
  'vms.stop': '{"wait":"30s","force":true}',
  'vms.resize': '{"sizeBytes":2147483648}',
  'kv.put': '{"value":"10.0.0.5"}',
  'pools.create': '{"name":"fast","path":"/srv/fast","nodes":["n1"]}',
  'pools.edit': '{"nodes":["n1","n2"]}',
  'images.add': '{"name":"debian-13","file":"debian-13.qcow2"}',
  'files.upload': `{"sizeBytes":4711,"sha256":"${HEX_ID.repeat(4)}"}`,
  'networks.setRules': '{"allow":["api"],"deny":["192.168.0.0/16"]}',
  'networks.create': '{"name":"office","type":"bridge","bridge":"br0"}',
  'browse.reveal': '{"path":"schedules/nightly"}',
  'recordRestore.plan': '{"prefix":"schedules/"}',
  'recordRestore.start': '{"prefix":"schedules/","revision":"4711"}',
  'recoveryKit.create': '{"passphrase":"…","password":"…"}',
  'restore.start': `{"name":"${SNAPSHOT}","confirm":"${SNAPSHOT}"}`,
  'restore.undo': `{"confirm":"${HEX_ID}"}`,
  'recovery.start': '{"confirm":"quorate-0-g2"}',
  'recovery.undo': '{"confirm":"quorate-0-g2"}',
};

/** By the end of the path. */
const EXAMPLE_QUERIES: Readonly<Record<string, string>> = {
  'ca/successor': 'of=sha256:…',
  'records/value': 'path=schedules/nightly',
  'records/last-seen': 'path=schedules/nightly',
  'diff/record': 'path=schedules/nightly',
  'restore/plan': `name=${SNAPSHOT}`,
};

/** What stands for a parameter of a path, by the noun before it. */
const EXAMPLE_NAMES: Readonly<Record<string, string>> = {
  'api-tokens': 'k3v7x2m4qd',
  backups: SNAPSHOT,
  channels: 'on-call',
  files: 'debian.iso',
  'storage-pools': 'fast',
  images: 'debian-13',
  hosts: 'k3v7x2m4qd',
  keys: 'db/main/master',
  logs: 'quorate-1',
  'join-tokens': 'k3v7x2m4qd',
  mutes: 'BACKUP_FAILING',
  networks: 'office',
  queues: 'default',
  'record-restores': HEX_ID.repeat(2),
  rejoins: 'quorate-2',
  schedules: 'nightly',
  sessions: 'd5a7bcek3v',
  snapshots: 'before-upgrade',
  users: 'uk3v7x2m4qd5a7bce',
  vms: 'web1',
  'vm-backups': '1k2j3h4g5f0a5m9x8c7v6b0001a',
};

/** The drill `lab` sends each of them to a replica. */
const example = ({ procedure, rest, type, access }: RestOperation): string => {
  const path = rest.path.replaceAll(/([a-z-]+)\/\{\w+\}/g, (_, noun: string) => `${noun}/${EXAMPLE_NAMES[noun] ?? HEX_ID}`);
  const query = EXAMPLE_QUERIES[path.split('/').slice(-2).join('/')];
  const url = `https://10.0.0.10:8080${path}`;
  const flags = [type === 'subscription' ? '-N' : '', rest.method === 'GET' ? '' : `-X ${rest.method}`].filter((flag) => flag !== '').map((flag) => `${flag} `);
  const credentials = access === 'open' ? '' : ' -H "authorization: Bearer $QUORATE_TOKEN"';
  const body = EXAMPLE_BODIES[procedure];
  const sent = body === undefined ? '' : ` -H 'content-type: application/json' -d '${body}'`;
  return `curl ${flags.join('')}--cacert cluster-ca.crt${credentials}${sent} ${query === undefined ? url : `'${url}?${query}'`}`;
};

const health = (): string => {
  const rows = HEALTH_ROUTES.map(({ path, summary, responses }) => {
    const statuses = Object.entries(responses).map(([status, meaning]) => `${status === 'default' ? 'chosen' : status}: ${meaning}`);
    return `| \`${path}\` | ${summary} | ${statuses.join('<br>')} |`;
  });
  return [
    '## Health routes',
    '',
    'For load balancers and orchestrators: no credentials, `GET`, `HEAD` and `OPTIONS`, never cached, never limited, body `{"status":"ok"|"fail","reason":…}`. Every',
    'answer rests on a check that began after its request came in, so at most one replica says that it leads. A check that takes 2 s has failed.',
    '',
    '| Route | Question | Status |',
    '|---|---|---|',
    ...rows,
    '',
  ].join('\n');
};

const CLOSING = `## Answers of another form

| Route | Answers | For |
|---|---|---|
| \`GET /v1/audit/export\` | the whole audit log, oldest entry first, one JSON object a line | operator, scope \`audit\` |
| \`GET /metrics\` | the figures of this replica in the Prometheus text format | viewer, scope \`cluster\` |

## Other listeners

**Admin socket** (a Unix socket, mode 0600): tRPC below \`/trpc\` as above, without a token: who may write to the file is the administrator. Also
\`GET /local/state\` (what this host's daemon does, also while it starts, joins or has failed) and \`POST /local/restart\`. \`quorate\` uses it by default.

**Replica listener** (port 8443, TLS 1.3, cluster CA): for other replicas and joining hosts only. Ten wrong join tokens a minute from one address are looked
at, then it gets 429.

[API permissions](access.md) names every route of every listener.
`;
