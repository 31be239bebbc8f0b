'use client';

import { FilesPanel } from '../../features/files/files-panel';
import { AppFrame } from '../app-frame';

export const FilesRoute = () => (
  <AppFrame
    title="Files"
    description="Files that are copied to every replica, such as images and archives. You can download them from any replica."
  >
    {() => <FilesPanel />}
  </AppFrame>
);
