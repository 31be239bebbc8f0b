/**
 * The result of one check of a plan, such as the plan of a join, a restore or a change of replicated storage. The
 * command-line tools print checks with `formatChecks`, and the dashboard shows them with `CheckList`.
 */
import * as z from 'zod';
import { stepsOf, type Wording } from '../steps/advice';
import { StepsSchema } from '../steps/step-schema';

export const CheckSchema = z.object({
  id: z.string().describe('What was checked, such as `clock`. Several checks of a plan can have the same ID.'),
  host: z.string().optional().describe('The host that was checked. Absent if the check is not about one host.'),
  verdict: z.enum(['pass', 'warn', 'fail']).describe('`fail` prevents the operation. `warn` reports a risk.'),
  detail: z.string().describe('What the check found.'),
  fix: z.string().nullable().describe('How to fix the problem. Null if no action is needed, or if `detail` says it.'),
  steps: StepsSchema,
});
export type Check = z.infer<typeof CheckSchema>;

/** The result of a check, before it is given an ID and a host. */
export type CheckResult = Omit<Check, 'id' | 'host'>;

export const passed = (detail: string): CheckResult => ({ verdict: 'pass', detail, fix: null });
export const warning = (detail: Wording, fix: Wording | null = null): CheckResult => toResult('warn', detail, fix);
export const failed = (detail: Wording, fix: Wording | null = null): CheckResult => toResult('fail', detail, fix);

/** Returns the checks that prevent an operation: the failures, and also the warnings unless the user accepts them. */
export const listBlockingChecks = (checks: readonly Check[], acceptsWarnings: boolean): Check[] =>
  checks.filter(({ verdict }) => verdict === 'fail' || (verdict === 'warn' && !acceptsWarnings));

const toResult = (verdict: Check['verdict'], detail: Wording, fix: Wording | null): CheckResult => ({
  verdict,
  detail: String(detail),
  fix: fix === null ? null : String(fix),
  ...stepsOf(detail, fix),
});
