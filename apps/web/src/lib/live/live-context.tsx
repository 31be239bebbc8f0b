import { createContext, type ReactNode, useContext } from 'react';
import type { ApiFailure } from '../api-failure';
import { type LiveCluster, useLiveCluster } from './use-live-cluster';

const LiveContext = createContext<LiveCluster | null>(null);

/** Provides the live cluster status to all pages. The stream stays open while the user navigates between pages. */
export const LiveProvider = ({
  onFailure,
  children,
}: {
  readonly onFailure: (failure: ApiFailure) => void;
  readonly children: ReactNode;
}) => <LiveContext value={useLiveCluster(onFailure)}>{children}</LiveContext>;

/** Returns the live cluster status and connection state. Pages use `AppFrame` instead. */
export const useLive = (): LiveCluster => {
  const live = useContext(LiveContext);
  if (!live) throw new Error('useLive must be used inside a LiveProvider');
  return live;
};
