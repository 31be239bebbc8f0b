// This check is separate from the schemas in `role.ts`, because the dashboard needs it for the first page and must not
// wait for zod to load.

import type { AccessRule, Role } from './role';

const ROLE_RANKS = { member: 0, viewer: 1, operator: 2, admin: 3 } as const satisfies Record<Role, number>;

/**
 * Returns true if a caller with `role` satisfies the access rule of an API procedure.
 *
 * @param admissionRole - The lowest role that may add hosts to the cluster.
 */
export const roleAllows = (role: Role, rule: AccessRule, admissionRole: Role = 'admin'): boolean => {
  if (rule === 'open' || rule === 'self') return true;
  return ROLE_RANKS[role] >= ROLE_RANKS[rule === 'admission' ? admissionRole : rule];
};
