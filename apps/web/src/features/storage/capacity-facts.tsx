import type { StorageCapacity } from '@quorate/core/storage/schemas';
import type { ReactNode } from 'react';
import { formatBytes } from '../../lib/format';
import { Fact } from '../../ui/fact';

type DescribedFactProps = { readonly name: string; readonly description: string; readonly children: ReactNode };

/** A `Fact` with a sentence that explains its value. */
export const DescribedFact = ({ name, description, children }: DescribedFactProps) => (
  <Fact name={name}>
    <span className="font-medium tabular-nums">{children}</span>
    <span className="block text-xs text-soft">{description}</span>
  </Fact>
);

/** The two limits of replicated storage, for the plan and for the status. Render it inside a `dl` element. */
export const CapacityFacts = ({ safeBytes, usableBytes }: StorageCapacity) => (
  <>
    <DescribedFact name="Safe after a failure" description="Below this amount, a failure does not fill the pool.">
      {formatBytes(safeBytes)}
    </DescribedFact>
    <DescribedFact name="Usable" description="At this amount, VMs can no longer write.">
      {formatBytes(usableBytes)}
    </DescribedFact>
  </>
);
