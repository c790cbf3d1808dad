//! Creates, replaces and cancels plans.

use std::collections::BTreeSet;

use api_types::maintenance::{MaintenancePeriod, MaintenancePlan};
use model::MonitorId;
use model::monitor::FieldError;
use store::{Store as _, StoreError, Transaction};

use super::{MANUAL_PREFIX, MAX_PLANS, PLANS, Plan};
use crate::base::token_hash;
use crate::monitors::maintenance::Maintenance;
use crate::monitors::registry::RegistryError;

impl Maintenance {
    /// Plans maintenance for all of `monitors`, or for none, in place of `old`. A plan that starts now
    /// replaces their active plans. Maintenance from [`Self::declare`] ends only if it is `old`.
    pub(crate) async fn plan(
        &self,
        monitors: &BTreeSet<MonitorId>,
        request: MaintenancePlan,
        old: Option<MaintenancePeriod>,
    ) -> Result<MaintenancePeriod, RegistryError> {
        let _writing = self.writes.lock().await;
        let (now, old_start) = (telemetry::clock::wall(), old.as_ref().map(|it| it.from.0));
        let mut plan = Plan::read(request, old_start, now).map_err(RegistryError::Fields)?;
        let old = old.unwrap_or_default();
        plan.id.clone_from(&old.id);
        if plan.clone().into_period(monitors) == old {
            return Ok(old);
        }
        plan.id = Some(format!(
            "{:.10}",
            token_hash::hash(&format!("{plan:?} {monitors:?}"))
        ));
        plan.planned_at = Some(now.into());
        let former: BTreeSet<MonitorId> = old
            .monitors
            .iter()
            .filter_map(|it| it.parse().ok())
            .collect();
        if !former.iter().all(|id| {
            self.schedule
                .periods(id, now)
                .iter()
                .any(|it| it.id == old.id)
        }) {
            let detail = "this maintenance has just changed; list it again";
            return Err(RegistryError::Fields(vec![FieldError::new(
                "/replaces",
                detail,
            )]));
        }
        monitors
            .difference(&former)
            .try_for_each(|id| self.check_capacity(id))?;
        let starts_now = plan.from.0 <= now && old_start != Some(plan.from.0);
        let is_other = |it: &Plan| it.id != old.id && !plan.is_same_as(it);
        let mut warnings = self.schedule.replaced(monitors, now, |it| {
            starts_now && is_other(it) && !it.is_manual()
        });
        self.edit_plans(monitors.union(&former), |id, plans| {
            let own = plans
                .iter()
                .find(|it| it.id == old.id && old_start == Some(plan.from.0));
            let own = own.map_or_else(|| plan.clone(), |it| plan.continuing(it));
            plans.retain(is_other);
            if monitors.contains(id) {
                plans.retain_mut(|it| !starts_now || it.end_active(now));
                plans.push(own);
            }
        })
        .await?;
        for id in &former {
            if old.id == Some(format!("{MANUAL_PREFIX}{id}")) {
                self.end_manual(id).await?;
            }
        }
        warnings.extend(self.schedule.continued(monitors, plan.until.0).await);
        let mut period = plan.into_period(monitors);
        period.warnings = warnings;
        Ok(period)
    }

    /// Fails unless the monitor exists and can have another plan.
    fn check_capacity(&self, id: &MonitorId) -> Result<(), RegistryError> {
        if !self.assignments.contains(id) {
            return Err(RegistryError::Unknown(id.clone()));
        }
        if self.schedule.unfinished_plans(id).len() >= MAX_PLANS {
            let detail = format!(
                "{id} has {MAX_PLANS} planned periods, which is the limit; cancel one, or use a recurring window"
            );
            return Err(RegistryError::Fields(vec![FieldError::new(
                "/monitors",
                detail,
            )]));
        }
        Ok(())
    }

    /// Ends or cancels a period that has an ID.
    pub(crate) async fn cancel(&self, period: &MaintenancePeriod) -> Result<(), StoreError> {
        let monitors: Vec<MonitorId> = period
            .monitors
            .iter()
            .filter_map(|it| it.parse().ok())
            .collect();
        let _writing = self.writes.lock().await;
        if let ([monitor], Some(id)) = (&monitors[..], &period.id)
            && id.starts_with(MANUAL_PREFIX)
        {
            self.end_manual(monitor).await?;
        }
        self.edit_plans(&monitors, |_, plans| plans.retain(|it| it.id != period.id))
            .await
    }

    /// Changes the plans of monitors in one transaction. The caller must hold the write lock.
    pub(in crate::monitors::maintenance) async fn edit_plans<'a>(
        &self,
        monitors: impl IntoIterator<Item = &'a MonitorId>,
        edit: impl Fn(&MonitorId, &mut Vec<Plan>),
    ) -> Result<(), StoreError> {
        let (mut transaction, mut changed) = (Transaction::new(), Vec::new());
        for id in monitors {
            let before = self.schedule.unfinished_plans(id);
            let mut plans = before.clone();
            edit(id, &mut plans);
            if plans != before {
                transaction = PLANS.write(
                    transaction,
                    id.as_str(),
                    Some(&plans).filter(|it| !it.is_empty()),
                )?;
                changed.push((id, plans));
            }
        }
        if !changed.is_empty() {
            // A transaction without preconditions cannot conflict.
            self.store.commit(transaction).await.map(drop)?;
        }
        for (id, plans) in changed {
            self.schedule.change(id, |known| known.plans = plans);
        }
        Ok(())
    }
}
