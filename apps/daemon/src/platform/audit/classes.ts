// Declares which procedures are audited in which class, and how much space each class gets. See DESIGN.md.

import type { ListAuditInput } from '@quorate/core/api/audit';
import type { AuditClass, AuditEntry } from '@quorate/core/audit/entry';
import type { DatabaseBudgets } from '@quorate/core/health/database-space';

/**
 * The routers (with a trailing dot) and the procedures that applications call at a high rate. All other procedures
 * belong to the class `security`, including those for queues, whose settings decide which jobs run and are kept.
 */
const DATA_ACTIONS = ['kv.', 'jobs.', 'workers.', 'schedules.run'];
const DENIAL_CODES: readonly (string | null)[] = ['FORBIDDEN', 'PASSWORD_CHANGE_REQUIRED'];
/** The part of the budget `audit` that is reserved for denied requests for jobs and keys. */
const DENIED_SHARE = 1 / 8;

export type ByAuditClass<T> = Readonly<Record<AuditClass, T>>;

/** Builds one value for each class. */
export const mapAuditClasses = <T>(create: (auditClass: AuditClass) => T): ByAuditClass<T> => ({
  security: create('security'),
  data: create('data'),
  'data-denied': create('data-denied'),
});

/** Returns the class of the entry for a request. Every replica decides the same, also for a request of another one. */
export const getAuditClass = ({ action, code }: Pick<AuditEntry, 'action' | 'code'>): AuditClass => {
  if (!DATA_ACTIONS.some((name) => (name.endsWith('.') ? action.startsWith(name) : action === name))) return 'security';
  return DENIAL_CODES.includes(code) ? 'data-denied' : 'data';
};

/** Returns false if the filter excludes every entry of the class, so that a search can skip the class. */
export const mayMatchClass = (auditClass: AuditClass, filter: Pick<ListAuditInput, 'class' | 'action'>): boolean => {
  if ((filter.class ?? auditClass) !== auditClass) return false;
  const prefix = filter.action ?? '';
  return auditClass === 'security' || DATA_ACTIONS.some((name) => name.startsWith(prefix) || prefix.startsWith(name));
};

/** Returns the budget of each class in bytes. */
export const getAuditBudgets = (budgets: Pick<DatabaseBudgets, 'audit' | 'dataAudit'>): ByAuditClass<number> => {
  const denied = Math.floor(DENIED_SHARE * budgets.audit);
  return { security: budgets.audit - denied, data: budgets.dataAudit, 'data-denied': denied };
};
