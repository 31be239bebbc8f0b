/** The manifest handler for projects. */
import { type ProjectSpec, UNRESTRICTED_PROJECT_SPEC } from '@quorate/core/api/projects';
import type { ManifestSpec } from '@quorate/core/manifests/documents';
import { toBytes, toSize } from '@quorate/core/manifests/size';
import { DEFAULT_PROJECT, getLabelFields } from '@quorate/core/resources/metadata';
import { createProjectsStore } from '../../compute/definitions/project';
import { type Described, describeMetadata, type KindHandler } from '../kind-handler';

/** Converts the spec of a document to the spec of the API. */
export const toProjectSpec = ({
  quota: { memory, disk, ...counts },
  ...spec
}: ManifestSpec<'Project'>): ProjectSpec => ({
  ...spec,
  quota: { ...counts, memoryBytes: toBytes(memory), diskBytes: toBytes(disk) },
});

const toManifestSpec = ({ quota: { memoryBytes, diskBytes, ...counts }, ...spec }: ProjectSpec) => ({
  quota: { ...counts, memory: toSize(memoryBytes), disk: toSize(diskBytes) },
  ...spec,
});

const toInput = ({ name, labels, description, spec }: Described<'Project'>) => ({
  name,
  labels,
  description,
  spec: toProjectSpec(spec),
});

export const projectHandler: KindHandler<'Project'> = {
  readProcedure: 'projects.get',
  list: async ({ resources, signal }) => {
    const cache = await createProjectsStore(resources).read(signal);
    const stored = cache.all().map((project) => ({
      ...describeMetadata(project),
      spec: toManifestSpec(project.value.spec),
      isBuiltIn: project.name === DEFAULT_PROJECT,
    }));
    if (cache.get(DEFAULT_PROJECT) !== undefined) return stored;
    const spec = toManifestSpec(UNRESTRICTED_PROJECT_SPEC);
    return [{ name: DEFAULT_PROJECT, ...getLabelFields(), spec, isBuiltIn: true, isImplicit: true }, ...stored];
  },
  create: (project) => [{ procedure: 'projects.create', input: toInput(project) }],
  update: (project) => [{ procedure: 'projects.update', input: toInput(project) }],
  remove: ({ name }) => [{ procedure: 'projects.delete', input: { name } }],
};
