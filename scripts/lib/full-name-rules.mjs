// Keeps code from deriving a project from a stored name. import-rules.mjs applies this rule.

const BOUNDARY_FILES = [
  // These files parse an address that a user gave.
  'apps/cli/src/commands/port-forward.ts',
  'apps/daemon/src/api/rest/console-socket.ts',
  'apps/daemon/src/modules/manifests/documents.ts',
  'apps/daemon/src/platform/rpc/project-access.ts',
  'apps/web/src/app/networks/networks-route.tsx',
  'apps/web/src/app/vms/vms-route.tsx',
  'packages/core/src/resources/references.ts',
  // These files have only the key of an unreadable or deleted record.
  'apps/daemon/src/modules/resources/api/routes.ts',
  'apps/daemon/src/platform/resources/resource-store.ts',
];

/** Returns the rule that an import of `parseFullName` breaks, if any. */
export function checkFullNameImport({ path, location }, { names }) {
  if (!names.includes('parseFullName') || location.isTest || BOUNDARY_FILES.includes(path)) return undefined;
  return 'only the files in scripts/lib/full-name-rules.mjs may split a full name; read the field "project" instead';
}
