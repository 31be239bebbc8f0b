'use client';

import type { AccessRule, Role } from '@quorate/core/access/role';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { createContext, useContext } from 'react';

/** Who looks at the page. */
export type Reader = { readonly name: string; readonly role: Role };

/** What every page gets: the live state of the cluster, and what can be done with it now. */
export type Frame = {
  /** As the serving replica sees it; each change arrives by itself. */
  readonly status: ClusterStatus;
  /** True when `status` may no longer be what is: figures are then shown as of `status.observedAt`. */
  readonly isStale: boolean;
  /** Why no change can be made now, by anybody; null when one can. Give it to `disabledReason` of every button that changes something. */
  readonly refusal: string | null;
  /** The same with what the reader may do: pass the rule of the procedure, "operator", "admission" or "admin". */
  readonly refusalFor: (rule: AccessRule) => string | null;
  /** When lists that etcd must confirm can be read again; null while nothing stands in the way. `ReadFailure` says it. */
  readonly readObstacle: string | null;
  readonly reader: Reader;
};

const FrameContext = createContext<Frame | null>(null);
export const FrameProvider = FrameContext.Provider;

/** The frame of the page around, for parts deep below it. */
export const useFrame = (): Frame => {
  const frame = useContext(FrameContext);
  if (!frame) throw new Error('useFrame must be used inside an AppFrame');
  return frame;
};
