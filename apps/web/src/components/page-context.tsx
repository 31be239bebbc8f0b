// The context that `AppFrame` provides to every page.

import type { AccessRule, Role } from '@quorate/core/access/role';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { createContext, useContext } from 'react';

/** The signed-in user or API token. */
export type CurrentUser = { readonly name: string; readonly role: Role };

/** The live cluster status, and the information a page needs to decide which actions are available. */
export type PageContext = {
  /** The status as seen by the serving replica. It updates automatically. */
  readonly status: ClusterStatus;
  /** True if `status` may be out of date. Values are then shown as of `status.observedAt`. */
  readonly isStale: boolean;
  /**
   * Why no user can make changes right now, or null if changes are possible. Pass it as the `disabledReason` of every
   * button that makes a change.
   */
  readonly disabledReason: string | null;
  /**
   * Returns why the current user cannot make a change, considering both the cluster state and the user's role, or null
   * if the change is allowed. Pass the procedure's access rule, such as "operator", "admission" or "admin". For a
   * resource in a project, pass "developer" and its project. The default is the project of the page.
   */
  readonly disabledReasonFor: (rule: AccessRule | 'developer', project?: string) => string | null;
  /**
   * Explains when lists that need quorum can be read again, or null if they can be read now. `ReadFailure` displays it.
   */
  readonly readBlockedReason: string | null;
  readonly currentUser: CurrentUser;
};

const ReactPageContext = createContext<PageContext | null>(null);
export const PageContextProvider = ReactPageContext.Provider;

/** Returns the context of the enclosing `AppFrame`. Throws if there is none. */
export const usePageContext = (): PageContext => {
  const context = useContext(ReactPageContext);
  if (!context) throw new Error('useFrame must be used inside an AppFrame');
  return context;
};

/** Returns `disabledReasonFor(rule, project)`. If `rule` is null, returns null and needs no `AppFrame`. */
export const useRuleDisabledReason = (rule: AccessRule | 'developer' | null, project: string | null): string | null => {
  const context = useContext(ReactPageContext);
  if (rule === null) return null;
  if (!context) throw new Error('An access rule can be checked only inside an AppFrame');
  return context.disabledReasonFor(rule, project ?? undefined);
};
