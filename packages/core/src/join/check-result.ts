// Constructors for the results of the preflight checks of a join.

import type { JoinCheck } from '../cluster/join-saga';
import type { ErrorCode } from '../errors/codes';
import { failed } from '../plans/check';
import type { Wording } from '../steps/advice';

type Common = Pick<JoinCheck, 'id' | 'side' | 'detail'>;

/** Builds a passed check. `detail` describes what was measured. */
export const passCheck = ({ id, side, detail }: Common): JoinCheck => ({
  id,
  side,
  verdict: 'pass',
  detail,
  fix: null,
  code: null,
});

/** Builds a warning, which needs attention but does not prevent the join. */
export const warnCheck = ({ id, side, detail, fix }: Common & { readonly fix: string }): JoinCheck => ({
  id,
  side,
  verdict: 'warn',
  detail,
  fix,
  code: null,
});

/** Builds a failed check, which prevents the join. If it is the first failure, the join fails with `code`. */
export const failCheck = ({
  id,
  side,
  detail,
  fix,
  code,
}: Common & { readonly fix: Wording; readonly code: ErrorCode }): JoinCheck => ({
  id,
  side,
  ...failed(detail, fix),
  code,
});
