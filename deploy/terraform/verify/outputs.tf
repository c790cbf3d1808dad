output "url" {
  description = "The URL, once it has passed. A resource that uses this value, such as a DNS record, is not applied after a failure."
  value       = terraform_data.verify.output
}

output "id" {
  description = "An identifier that changes with each check."
  value       = terraform_data.verify.id
}
