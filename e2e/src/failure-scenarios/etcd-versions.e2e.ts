import { describeTopic } from './describe-topic';
import { etcdVersions } from './topics/etcd-versions';

describeTopic(etcdVersions);
