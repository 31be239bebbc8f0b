'use client';

import { CatalogImagesPanel, CatalogSourcesPanel } from '../../features/vms/catalog-panel';
import { ImagesPanel } from '../../features/vms/images-panel';
import { AppFrame } from '../app-frame';

export const ImagesRoute = () => (
  <AppFrame title="Images" description="Cloud images and installer ISOs for creating VMs.">
    {({ currentUser }) => (
      <>
        <ImagesPanel />
        <CatalogImagesPanel />
        {currentUser.role !== 'member' && <CatalogSourcesPanel />}
      </>
    )}
  </AppFrame>
);
