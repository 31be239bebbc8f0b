import { describeTopic } from './describe-topic';
import { upgrades } from './topics/upgrades';

describeTopic(upgrades);
