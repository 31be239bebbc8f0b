'use client';

import { FilesPanel } from '../../features/files/files-panel';
import { AppFrame } from '../app-frame';

/** Files on every replica. */
export const FilesRoute = () => (
  <AppFrame title="Files" description="Images and archives that lie on every replica, and are fetched from any.">
    {() => <FilesPanel />}
  </AppFrame>
);
