'use client';

import { createContext, type ReactNode, useContext } from 'react';
import type { ApiFailure } from '../api-failure';
import { type LiveCluster, useLiveCluster } from './use-live-cluster';

const LiveContext = createContext<LiveCluster | null>(null);

/** Follows the cluster for all pages: the stream goes on while the reader goes from page to page. */
export const LiveProvider = ({
  onFailure,
  children,
}: {
  readonly onFailure: (failure: ApiFailure) => void;
  readonly children: ReactNode;
}) => <LiveContext value={useLiveCluster(onFailure)}>{children}</LiveContext>;

/** The cluster as it is followed. Pages use `AppFrame` instead. */
export const useLive = (): LiveCluster => {
  const live = useContext(LiveContext);
  if (!live) throw new Error('useLive must be used inside a LiveProvider');
  return live;
};
