import type { AnyResource } from '@quorate/core/api/resources';
import { getEnforcementWarning } from '@quorate/core/networks/enforcement';
import { WarningText } from '../../ui/warning-text';

/** Names the nodes that do not enforce a resource's current rules. It renders nothing if all nodes enforce them. */
export const EnforcementWarning = ({ status }: Pick<AnyResource, 'status'>) => {
  const warning = getEnforcementWarning(status);
  return warning === null ? null : (
    <span className="block max-w-prose font-normal whitespace-normal">
      <WarningText>{warning}</WarningText>
    </span>
  );
};
