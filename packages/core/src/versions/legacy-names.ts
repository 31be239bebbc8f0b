/**
 * The names that changed in 0.4.0, and the translation between the old and the new names.
 *
 * The code and the public API use only the current names. Stored records and the protocol between replicas and nodes
 * keep the names of 0.3.2, so that both versions can run in one cluster. Readers accept either name. Each table maps
 * the legacy name to the current one.
 */

type Renames = Readonly<Record<string, string>>;

const ERROR_CODES: Renames = {
  FILE_DAMAGED: 'FILE_CORRUPT',
  DATA_DIR_DAMAGED: 'DATA_DIR_CORRUPT',
  SNAPSHOT_BROKEN: 'SNAPSHOT_CORRUPT',
  AUDIT_BROKEN: 'AUDIT_CHAIN_INVALID',
  SEAL_BROKEN: 'DECRYPTION_FAILED',
  BACKUP_UNPROVEN: 'BACKUP_VERIFICATION_FAILED',
  CERTIFICATE_ENDED: 'CERTIFICATE_REVOKED',
  SESSION_ENDED: 'SESSION_EXPIRED',
  CLAIM_LOST: 'JOB_LEASE_LOST',
  CLUSTER_UNSETTLED: 'MEMBERSHIP_NOT_STABLE',
  JOIN_CLOCK_OFF: 'JOIN_CLOCK_SKEW',
  JOIN_GONE: 'JOIN_NOT_ACTIVE',
  NODE_UNFIT: 'NODE_UNSCHEDULABLE',
  SNAPSHOT_ELSEWHERE: 'SNAPSHOT_NOT_LOCAL',
  VM_IGNORES_STOP: 'VM_SHUTDOWN_TIMEOUT',
  SECOND_FACTOR_REQUIRED: 'TWO_FACTOR_REQUIRED',
  SECOND_FACTOR_REFUSED: 'TWO_FACTOR_INVALID',
  FILE_DENIED: 'FILE_PERMISSION_DENIED',
  OUTWARD_HELD: 'CLONE_SUSPENDED',
  JOIN_UNDONE: 'JOIN_ROLLED_BACK',
};

const HEALTH_CODES: Renames = {
  OUTWARD_HELD: 'CLONE_SUSPENDED',
  JOIN_UNDONE: 'JOIN_ROLLED_BACK',
  RECOVERED_ALONE: 'RECOVERED_SINGLE_REPLICA',
  ADDRESS_MOVED: 'ADDRESS_CHANGED',
  VIRTUAL_ADDRESS_FAILING: 'VIRTUAL_IP_FAILING',
  SNAPSHOT_BROKEN_FOUND: 'BACKUP_CORRUPT',
  ETCD_UNFIT: 'ETCD_BINARY_INCOMPATIBLE',
  CA_DATES: 'CA_VALIDITY',
  TLS_FILES_BROKEN: 'TLS_FILES_INVALID',
  FILES_LACKING: 'FILES_UNDER_REPLICATED',
  WORK_FOR_NOBODY: 'JOBS_WITHOUT_WORKER',
  BACKUP_PLACE_CONTESTED: 'BACKUP_LOCATION_CONFLICT',
  BACKUP_ON_GONE_HOSTS: 'BACKUP_ON_REMOVED_REPLICAS',
  BACKUP_RETENTION_HELD: 'BACKUP_RETENTION_SUSPENDED',
  BACKUP_COPY_BEHIND: 'CONTINUOUS_BACKUP_LAGGING',
};

const EVENT_TYPES: Renames = {
  'member.stood-by': 'member.standby-ready',
  'member.maintenance-began': 'member.maintenance-started',
  'join.undone': 'join.rolled-back',
  'backup.taken': 'backup.created',
  'database.reclaimed': 'database.defragmented',
  'vm.moved': 'vm.migrated',
  'upgrade.done': 'upgrade.completed',
  'pool.volumes-missed': 'pool.volumes-missing',
  'image.refused': 'image.rejected',
  'node.undrained': 'node.uncordoned',
};

const SCOPES: Renames = { machines: 'vms' };

/** Keys below `workers.backup`, which are also the fields of the stored backup policy. */
const BACKUP_RULES: Renames = { each: 'per_replica' };

const toCurrent = (renames: Renames, name: string): string =>
  Object.hasOwn(renames, name) ? (renames[name] ?? name) : name;
const toLegacy = (renames: Renames, name: string): string =>
  Object.keys(renames).find((legacy) => renames[legacy] === name) ?? name;

// Each of the following functions returns its argument unchanged if the name is the same in both versions.
/** Translates an error code of 0.3.2 to its current name. */
export const currentErrorCode = (code: string): string => toCurrent(ERROR_CODES, code);
/** Translates an error code to its name in 0.3.2. */
export const legacyErrorCode = (code: string): string => toLegacy(ERROR_CODES, code);
/** Translates a health check code of 0.3.2 to its current name. */
export const currentHealthCode = (code: string): string => toCurrent(HEALTH_CODES, code);
/** Translates a health check code to its name in 0.3.2. */
export const legacyHealthCode = (code: string): string => toLegacy(HEALTH_CODES, code);
/** Translates an event type of 0.3.2 to its current name. */
export const currentEventType = (type: string): string => toCurrent(EVENT_TYPES, type);
/** Translates an event type to its name in 0.3.2. */
export const legacyEventType = (type: string): string => toLegacy(EVENT_TYPES, type);
/** Translates an API token scope of 0.3.2 to its current name. */
export const currentScope = (scope: string): string => toCurrent(SCOPES, scope);
/** Translates an API token scope to its name in 0.3.2. */
export const legacyScope = (scope: string): string => toLegacy(SCOPES, scope);

/** Replaces the value of every `code` field in a compact JSON text with its legacy error code. */
export const withLegacyErrorCodes = (json: string): string =>
  json.replace(/"code":"([A-Z_]+)"/g, (_field, code: string) => `"code":"${legacyErrorCode(code)}"`);

const isObject = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const renameKeys = (value: unknown, rename: (key: string) => string): unknown => {
  if (!isObject(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [rename(key), field]));
};

/** Renames the keys of an object that is indexed by backup rule. Any other value is returned unchanged. */
export const withCurrentRuleNames = (rules: unknown): unknown =>
  renameKeys(rules, (key) => toCurrent(BACKUP_RULES, key));
/** The inverse of `withCurrentRuleNames`. */
export const withLegacyRuleNames = (rules: unknown): unknown => renameKeys(rules, (key) => toLegacy(BACKUP_RULES, key));

/** Returns a function that applies `withCurrentRuleNames` to the given fields of a stored record. */
export const withCurrentRuleNamesIn =
  (...fields: readonly string[]) =>
  (record: unknown): unknown => {
    if (!isObject(record)) return record;
    return Object.fromEntries(
      Object.entries(record).map(([key, value]) => [key, fields.includes(key) ? withCurrentRuleNames(value) : value]),
    );
  };

/** Fields of API responses. */
const RESPONSE_FIELDS: Renames = {
  conditions: 'healthChecks',
  virtual: 'virtualIp',
  admittedBy: 'admissionRole',
  words: 'summary',
  hasSecondFactor: 'hasTwoFactor',
  isThere: 'isStepComplete',
  told: 'notifiedChannels',
  toldBy: 'reportedBy',
  beganAt: 'startedAt',
  proof: 'verification',
};

/**
 * Lets a client read the response of a replica that still runs 0.3.2, such as the cluster status during a rolling
 * upgrade.
 *
 * Adds the current name next to each legacy field, at any depth. The response's schema then drops the names that do not
 * apply.
 */
export const withCurrentResponseNames = (response: unknown): unknown => {
  if (Array.isArray(response)) return response.map(withCurrentResponseNames);
  if (!isObject(response)) return response;
  const fields = Object.fromEntries(
    Object.entries(response).map(([key, value]) => [key, withCurrentResponseNames(value)]),
  );
  const added = Object.entries(RESPONSE_FIELDS)
    .filter(([legacy]) => Object.hasOwn(fields, legacy))
    .map(([legacy, current]) => [current, fields[legacy]]);
  return { ...Object.fromEntries(added), ...fields };
};

/**
 * Lets the CLI wait for a job on a replica that still runs 0.3.2, whose API returns the progress message as `words`.
 */
export const withCurrentProgressNames = (progress: unknown): unknown =>
  renameKeys(progress, (key) => (key === 'words' ? 'message' : key));
