import type { AccessRule, Role } from './role';

/** Apart from the schemas, because the first page needs it and must not wait for zod. */
const RUNGS = { viewer: 0, operator: 1, admin: 2 } as const satisfies Record<Role, number>;

/** True when a caller of this role may do what the rule asks for. `admissionRole`: the least role that may let hosts in. */
export const roleAllows = (role: Role, rule: AccessRule, admissionRole: Role = 'admin'): boolean => {
  if (rule === 'open' || rule === 'self') return true;
  return RUNGS[role] >= RUNGS[rule === 'admission' ? admissionRole : rule];
};
