/**
 * Collects the declarations of all health checks, and derives their codes and the types of their facts. The CLI and the
 * dashboard import only types from this file, so that they do not bundle the messages.
 */

import { stepsOf } from '../steps/advice';
import { certificateChecks } from './checks/certificates';
import { clusterBackupChecks } from './checks/cluster-backups';
import { configurationChecks } from './checks/configuration';
import { databaseChecks } from './checks/database';
import { hostChecks } from './checks/hosts';
import { jobChecks } from './checks/jobs';
import { networkChecks } from './checks/networks';
import { poolChecks } from './checks/pools';
import { quorumChecks } from './checks/quorum';
import { replicaChecks } from './checks/replicas';
import { replicatedStorageChecks } from './checks/replicated-storage';
import { restoreChecks } from './checks/restores';
import { versionChecks } from './checks/versions';
import { vmBackupChecks } from './checks/vm-backups';
import { vmChecks } from './checks/vms';
import type { CheckDeclaration, FactsOf, PublishedFactsOf } from './declaration';

/** Checks of the same severity are reported in this order. */
const declarations = {
  ...quorumChecks,
  ...replicaChecks,
  ...hostChecks,
  ...versionChecks,
  ...configurationChecks,
  ...databaseChecks,
  ...restoreChecks,
  ...clusterBackupChecks,
  ...certificateChecks,
  ...jobChecks,
  ...vmBackupChecks,
  ...networkChecks,
  ...vmChecks,
  ...poolChecks,
  ...replicatedStorageChecks,
};

export type HealthCheckCode = keyof typeof declarations;
/** The values that the messages of each check need. Sizes are in bytes, and times in milliseconds. */
export type HealthCheckFacts = FactsOf<typeof declarations>;
/** The lists that the daemon's modules publish. A check fails while its list is not empty. */
export type PublishedFacts = PublishedFactsOf<typeof declarations>;

export const HEALTH_CHECKS: { readonly [Code in HealthCheckCode]: CheckDeclaration<HealthCheckFacts[Code]> } =
  declarations;
export const HEALTH_CHECK_CODES = Object.keys(declarations) as readonly HealthCheckCode[];

/** Builds the health check with this code. Without `facts`, the messages describe the check's example. */
export const buildHealthCheck = <Code extends HealthCheckCode>(
  code: Code,
  facts: HealthCheckFacts[Code] = HEALTH_CHECKS[code].example,
) => {
  const { guide, action, describe } = HEALTH_CHECKS[code];
  const { subject = null, severity, title, impact, evidence, remedy } = describe(facts);
  const texts = { title, impact: String(impact), evidence: String(evidence), remedy: String(remedy) };
  return { code, severity, ...texts, ...stepsOf(impact, evidence, remedy), subject, guide, ...(action && { action }) };
};
